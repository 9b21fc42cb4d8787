package streams

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"golang.org/x/net/websocket"
	"k8s.io/cri-streaming/pkg/streaming/remotecommand"

	"github.com/muster/muster/gateway/kube/internal/kubetest"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

// TestTypeAhead sends keys before the terminal's size. As on a real connection, each frame waits until the previous one
// has been read.
func TestTypeAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stdin, keyboard := io.Pipe()
		sizes := make(chan remotecommand.TerminalSize, 1)
		go func() {
			for _, key := range []byte("ls\n") {
				_, _ = keyboard.Write([]byte{key})
			}
			sizes <- remotecommand.TerminalSize{Width: 100, Height: 30}
			_ = keyboard.Close()
		}()
		size, stdinAfter := initialSize(t.Context(), terminal{stdin: stdin, sizes: sizes})
		if keys, err := io.ReadAll(stdinAfter); size.GetColumns() != 100 || size.GetRows() != 30 || string(keys) != "ls\n" || err != nil {
			t.Errorf("size %v, input %q, %v", size, keys, err)
		}
	})
}

// OpenSession runs a process that prints "out" and "err", and then echoes its input. The command "true" succeeds, the
// command "missing" cannot be run, and every other process exits with 3.
func (n *fakeNodes) OpenSession(stream insidepb.InsideService_OpenSessionServer) error {
	type response = insidepb.OpenSessionResponse
	first, _ := stream.Recv()
	n.requests <- first.GetStart()
	_ = stream.Send(&response{Kind: &insidepb.OpenSessionResponse_SessionId{SessionId: "session"}})
	_ = stream.Send(&response{Kind: &insidepb.OpenSessionResponse_Stdout{Stdout: []byte("out")}})
	_ = stream.Send(&response{Kind: &insidepb.OpenSessionResponse_Stderr{Stderr: []byte("err")}})
	for first.GetStart().GetStdin() {
		input, err := stream.Recv()
		if err != nil {
			break
		}
		_ = stream.Send(&response{Kind: &insidepb.OpenSessionResponse_Stdout{Stdout: input.GetStdin()}})
	}
	command := strings.Join(first.GetStart().GetExec().GetCommand().GetArgs(), " ")
	exit := cmp.Or(map[string]*insidepb.Exit{"true": {}, "missing": {Err: "no such file"}}[command], &insidepb.Exit{Code: 3})
	return stream.Send(&response{Kind: &insidepb.OpenSessionResponse_Exit{Exit: exit}})
}

func (n *fakeNodes) ResizeSession(_ context.Context, r *insidepb.ResizeSessionRequest) (*insidepb.ResizeSessionResponse, error) {
	n.requests <- r
	return &insidepb.ResizeSessionResponse{}, nil
}

const (
	protocolV4 = "v4.channel.k8s.io"
	closeStdin = "\xff\x00"
)

func TestSessions(t *testing.T) {
	base, nodes := serve(t)
	const success = "status: Success"
	for _, protocol := range []string{protocolV4, protocolV5} {
		for _, tt := range []struct{ target, start, output, result string }{
			{"/web/exec?command=true&stdout=1&stderr=1", `container_id: "web" exec {command {args: "true"}}`, "out|err", success},
			{
				"/web/exec?command=a&command=b&stderr=1", `container_id: "web" exec {command {args: ["a", "b"]}}`, "|err",
				"reason: NonZeroExitCode, details: {causes: [{reason: ExitCode, message: '3'}]}",
			},
			{"/web/exec?command=missing&stdout=1", `container_id: "web" exec {command {args: "missing"}}`, "out|", "reason: InternalError"},
			{"/pair/attach?container=app&stdout=1", `container_id: "pair" attach {}`, "out|", success},
			{"/pair/attach?container=helper&stdout=1", `container_id: "pair:helper" attach {stdin_once: true}`, "out|", success},
		} {
			name, got := protocol+tt.target, exchange(t, dial(t, base+tt.target, protocol))
			kubetest.Equal(t, name, got[1]+"|"+got[2], tt.output)
			kubetest.Match(t, name, json.RawMessage(got[3]), tt.result)
			kubetest.EqualProto(t, name, <-nodes.requests, tt.start)
		}
	}
}

func TestInputEndsWhenTheClientClosesIt(t *testing.T) {
	base, _ := serve(t)
	got := exchange(t, dial(t, base+"/web/exec?command=cat&stdin=1&stdout=1", protocolV5), "\x00a", "\x00b", closeStdin)
	kubetest.Equal(t, "output", got[1], "outab")
}

func TestResize(t *testing.T) {
	for _, protocol := range []string{protocolV4, protocolV5} {
		base, nodes := serve(t)
		ws := dial(t, base+"/web/attach?stdin=1&stdout=1&tty=1", protocol)
		for range 2 { // the first size may arrive in time for the start
			kubetest.Must(t, websocket.Message.Send(ws, []byte("\x04"+`{"Width": 80, "Height": 24}`)))
		}
		<-nodes.requests
		kubetest.EqualProto(t, protocol, <-nodes.requests, `session_id: "session" size {columns: 80 rows: 24}`)
	}
}

func TestPumpReturnsTheErrorsOfBothSides(t *testing.T) {
	fail := func([]byte) error { return io.ErrClosedPipe }
	kubetest.Equal(t, "send", pump(strings.NewReader("a"), fail), io.ErrClosedPipe)
	kubetest.Equal(t, "read", pump(iotest.ErrReader(io.ErrUnexpectedEOF), fail), io.ErrUnexpectedEOF)
}

func TestFailedReadReportsADisconnection(t *testing.T) {
	calls := 0
	_, _ = io.ReadAll(&notifyingConn{reader: iotest.OneByteReader(strings.NewReader("abc")), disconnected: func() { calls++ }})
	kubetest.Equal(t, "calls", calls, 1)
}

func TestSessionEndsWhenItsOutputFails(t *testing.T) {
	h, _ := newHandler(t)
	s := &session{api: insidepb.NewInsideServiceClient(h.conn), start: &insidepb.Start{}}
	_, closed := io.Pipe()
	kubetest.Must(t, closed.Close())
	kubetest.Equal(t, "error", s.run(t.Context(), terminal{stderr: closed}), io.ErrClosedPipe)
}

func TestTerminalWithoutASizeOrInput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent, closed := make(chan remotecommand.TerminalSize), make(chan remotecommand.TerminalSize)
		close(closed)
		for sizes, wait := range map[chan remotecommand.TerminalSize]time.Duration{nil: 0, closed: 0, silent: 500 * time.Millisecond} {
			start := time.Now()
			if size, stdin := initialSize(t.Context(), terminal{sizes: sizes}); size != nil || stdin != nil || time.Since(start) != wait {
				t.Errorf("got %v and %v after %s, want nothing after %s", size, stdin, time.Since(start), wait)
			}
		}
	})
}
