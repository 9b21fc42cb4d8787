package containers

import (
	"cmp"
	"context"

	"github.com/muster/muster/gateway/docker/rest"
	insidepb "github.com/muster/muster/proto/inside/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
)

// attach sends the container's past output (logs) and then attaches to it (stream).
func (a api) attach(ctx context.Context, c *rest.Call, v view) error {
	keys, err := parseDetachKeys(c.Query.Get("detachKeys"), v.spec().GetTty())
	if err != nil {
		return err
	}
	wanted := streams{stdin: c.Bool("stdin") && v.spec().GetStdin(), stdout: c.Bool("stdout"), stderr: c.Bool("stderr"), detachKeys: keys}
	live := c.Bool("stream") && (v.running() || !c.Bool("logs"))
	var s session
	if live { // attach before reading the log, so that no output is lost
		begin := &insidepb.Start{ContainerId: v.id(), Kind: &insidepb.Start_Attach{Attach: &insidepb.Attach{}}}
		if s, err = openSession(ctx, a.inside, begin, wanted); err != nil {
			return err
		}
	}
	client, err := c.Hijack(ctx, v.spec().GetTty())
	client = wanted.only(client)
	if err == nil && c.Bool("logs") {
		err = a.copyLog(ctx, v, &logspb.LogOptions{Tail: -1}, func(m *logspb.LogMessage) error {
			w := client.Out
			if m.GetStream() == logspb.LogMessage_STREAM_STDERR {
				w = client.Err
			}
			_, err := w.Write(m.GetData())
			return err
		})
	}
	if err != nil || !live {
		return err
	}
	ended := make(chan error, 1)
	go func() {
		_, err := s.copyOutput(client)
		ended <- err
	}()
	return s.serve(ctx, client, ended)
}

func (a api) resize(ctx context.Context, c *rest.Call, v view) error {
	size, err := terminalSize(c)
	if err = cmp.Or(err, v.checkRunning()); err != nil {
		return err
	}
	_, err = a.inside.ResizeContainer(ctx, &insidepb.ResizeContainerRequest{ContainerId: v.id(), Size: size})
	return err
}
