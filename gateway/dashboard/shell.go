package dashboard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/coder/websocket"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/proto/call"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/proto/pod"
)

const (
	// outputWindow limits the output messages that have been sent but not yet drawn by the browser. Without the limit,
	// the WebSocket would buffer all output, and Ctrl-C would appear unresponsive behind the backlog.
	outputWindow = 32
	// inputQueue is the maximum number of input messages queued for the command. Each has at most 32 KiB.
	inputQueue = 256
)

// shell connects a WebSocket to a command in a task. Binary messages carry the terminal's input and
// output. A text message from the browser is either "ack" for one output message or a new size,
// "COLUMNS ROWS". A text message to the browser reports how the command exited.
func (s *Server) shell(w http.ResponseWriter, r *http.Request, req *ui.Request) {
	// The subprotocol is the CSRF token. Browsers require it to be echoed.
	socket, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: r.Header.Values("Sec-WebSocket-Protocol")})
	if err != nil {
		return // Accept has sent the response
	}
	s.cfg.Log.InfoContext(r.Context(), "dashboard shell", "task", req.Name, "from", r.RemoteAddr)
	ctx, hangUp := context.WithCancelCause(r.Context())
	defer hangUp(nil)
	t := &terminal{socket: socket, client: insidepb.NewInsideServiceClient(req.Conn), hangUp: hangUp, inFlight: make(chan struct{}, outputWindow)}
	exit, err := t.run(ctx, req)
	outcome := cmp.Or(exit.GetErr(), fmt.Sprintf("exit status %d", exit.GetCode()))
	if err != nil {
		outcome = ui.Message(cmp.Or(context.Cause(ctx), err))
	}
	hangUp(nil)
	_ = t.write(ctx, websocket.MessageText, []byte(outcome)) // the browser may have disconnected
	_ = socket.Close(websocket.StatusNormalClosure, "")
}

// terminal relays between a browser and a command.
type terminal struct {
	socket *websocket.Conn
	client insidepb.InsideServiceClient
	stream insidepb.InsideService_OpenSessionClient
	hangUp context.CancelCauseFunc
	// inFlight has one element per unacknowledged output message.
	inFlight chan struct{}
}

func (t *terminal) run(ctx context.Context, req *ui.Request) (*insidepb.Exit, error) {
	args, err := ui.Field(req.URL.Query(), "command", flags.Words)
	if err != nil {
		return nil, err
	}
	size, err := parseSize(req.Param("size"))
	if err != nil {
		return nil, err
	}
	starting := time.AfterFunc(actionTimeout, func() { t.hangUp(fmt.Errorf("the command did not start within %s", actionTimeout)) })
	defer starting.Stop()
	target := req.Name + ":" + cmp.Or(req.Param("container"), pod.MainName)
	ctx = call.Intend(ctx, insidepb.InsideService_OpenSession_FullMethodName)
	found, err := insidepb.NewFinderServiceClient(req.Conn).FindContainer(ctx, &insidepb.FindContainerRequest{Target: target})
	if err != nil {
		return nil, err
	}
	ctx = call.To(ctx, found.GetNodeId())
	if t.stream, err = t.client.OpenSession(ctx); err != nil {
		return nil, err
	}
	program := &insidepb.Exec{Command: &insidepb.Command{Args: args, Env: []string{"TERM=xterm-256color"}, Tty: true}}
	start := &insidepb.Start{ContainerId: found.GetContainerId(), Kind: &insidepb.Start_Exec{Exec: program}, Stdin: true, Size: size}
	_ = t.stream.Send(&insidepb.OpenSessionRequest{Kind: &insidepb.OpenSessionRequest_Start{Start: start}}) // Recv returns the error
	for {
		r, err := t.stream.Recv()
		switch {
		case err != nil || r.GetExit() != nil:
			return r.GetExit(), err
		case r.GetSessionId() != "" && starting.Stop():
			ui.Background(req.Log, func() { t.listen(ctx, req.Log, r.GetSessionId()) })
		case len(r.GetStdout()) > 0:
			if err := t.show(ctx, r.GetStdout()); err != nil {
				return nil, err
			}
		}
	}
}

func (t *terminal) show(ctx context.Context, output []byte) error {
	select {
	case t.inFlight <- struct{}{}:
		return t.write(ctx, websocket.MessageBinary, output)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// listen reads from the browser until the socket is closed. It never blocks while sending input to the
// command, because the command may itself be blocked until listen reads an "ack" for its output. Send
// errors are ignored here; the loop that reads the output receives the node's error.
func (t *terminal) listen(ctx context.Context, log *slog.Logger, sessionID string) {
	input := make(chan []byte, inputQueue)
	defer close(input)
	// This cause takes effect only after a panic. Every other return has already set its own cause.
	defer t.hangUp(errors.New("internal error"))
	ui.Background(log, func() {
		for data := range input {
			_ = t.stream.Send(&insidepb.OpenSessionRequest{Kind: &insidepb.OpenSessionRequest_Stdin{Stdin: data}})
		}
	})
	for {
		// Read without cancellation, because a canceled Read would close the socket before the result is sent.
		switch kind, data, err := t.socket.Read(context.WithoutCancel(ctx)); {
		case err != nil:
			t.hangUp(err)
			return
		case kind == websocket.MessageBinary && len(input) == inputQueue:
			t.hangUp(errors.New("the command is not reading its input fast enough"))
		case kind == websocket.MessageBinary:
			input <- data
		case string(data) == "ack" && len(t.inFlight) > 0:
			<-t.inFlight
		default:
			t.resize(ctx, sessionID, string(data))
		}
	}
}

func (t *terminal) resize(ctx context.Context, sessionID, to string) {
	ctx, cancel := context.WithTimeout(ctx, actionTimeout)
	defer cancel()
	if size, err := parseSize(to); err == nil {
		_, _ = t.client.ResizeSession(ctx, &insidepb.ResizeSessionRequest{SessionId: sessionID, Size: size})
	}
}

func (t *terminal) write(ctx context.Context, kind websocket.MessageType, data []byte) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), writeTimeout) // cancellation would close the socket
	defer cancel()
	return t.socket.Write(ctx, kind, data)
}

func parseSize(s string) (*insidepb.Size, error) {
	var columns, rows uint16
	if _, err := fmt.Sscanln(s, &columns, &rows); err != nil {
		return nil, errtext.Invalidf("size %.64q: must be COLUMNS ROWS", s)
	}
	return &insidepb.Size{Columns: uint32(columns), Rows: uint32(rows)}, nil
}
