package containers

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/wait"
	insidepb "github.com/muster/muster/proto/inside/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
)

// replayDelay gives a client time to read the headers before the container's past output is sent. docker-py loses
// output that arrives together with the headers.
const replayDelay = 25 * time.Millisecond

// attach sends the container's past output (logs) and then attaches to the container (stream). The response starts only
// once the node has confirmed the session, because clients start the container as soon as they get the response.
func (a api) attach(ctx context.Context, c *rest.Call, v view) error {
	wanted, err := attachedStreams(c, v)
	if err != nil {
		return err
	}
	// Attach to a container that is not running if it may be started later.
	live := c.Bool("stream") && (v.running() || !c.Bool("logs") || v.restartable())
	var s session
	if live { // attach before reading the log, so that no output is lost
		begin := &insidepb.Start{ContainerId: v.id(), Kind: &insidepb.Start_Attach{Attach: &insidepb.Attach{}}}
		if s, err = openSession(ctx, a.inside, begin, wanted); err != nil {
			return err
		}
	}
	past := &logspb.LogOptions{Tail: -1}
	if live && !v.running() {
		// Replay the log only up to now, because the session delivers the output of the container's next start.
		past.Until = timestamppb.Now()
	}
	client, err := upgrade(ctx, c, v.spec().GetTty(), live && wanted.stdin)
	client = wanted.only(client)
	if err == nil && c.Bool("logs") {
		wait.Sleep(ctx, replayDelay)
		err = a.copyLog(ctx, v, past, func(m *logspb.LogMessage) error { return writeLog(client, m) })
	}
	if err != nil || !live {
		return err
	}
	done := make(chan error, 1)
	go func() {
		_, err := s.copyOutput(client)
		done <- err
	}()
	return s.serve(ctx, client, done)
}

// isWebSocket reports whether the call is the WebSocket attach operation, as opposed to the hijacked one.
func isWebSocket(c *rest.Call) bool { return c.Request.Method == http.MethodGet }

func upgrade(ctx context.Context, c *rest.Call, tty, stdin bool) (rest.Stdio, error) {
	if isWebSocket(c) {
		return rest.WebSocket(ctx, c, stdin)
	}
	return c.Hijack(ctx, tty)
}

// attachedStreams reads the parameters of an attach, and rejects a container that cannot be attached to.
func attachedStreams(c *rest.Call, v view) (streams, error) {
	if err := v.checkAttach(); err != nil {
		return streams{}, err
	}
	// Before API 1.42, a WebSocket always had all streams.
	all := isWebSocket(c) && c.Version < 42
	keys, err := parseDetachKeys(c.Query.Get("detachKeys"), v.spec().GetTty())
	return streams{
		stdin: (all || c.Bool("stdin")) && v.spec().GetStdin(), stdout: all || c.Bool("stdout"), stderr: all || c.Bool("stderr"), detachKeys: keys,
	}, err
}

func writeLog(client rest.Stdio, m *logspb.LogMessage) error {
	w := client.Out
	if m.GetStream() == logspb.LogMessage_STREAM_STDERR {
		w = client.Err
	}
	_, err := w.Write(m.GetData())
	return err
}

func (a api) resize(ctx context.Context, c *rest.Call, v view) error {
	size, err := terminalSize(c)
	if err = cmp.Or(err, v.checkRunning()); err != nil {
		return err
	}
	_, err = a.inside.ResizeContainer(ctx, &insidepb.ResizeContainerRequest{ContainerId: v.id(), Size: size})
	return err
}
