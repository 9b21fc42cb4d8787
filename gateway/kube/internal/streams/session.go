package streams

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/cri-streaming/pkg/streaming/remotecommand"
	"k8s.io/streaming/pkg/httpstream/wsstream"
	utilexec "k8s.io/utils/exec"

	"github.com/muster/muster/gateway/kube/internal/view"
	"github.com/muster/muster/proto/call"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/proto/pod"
)

// chunkSize is the largest amount of input in one message to a node.
const chunkSize = 32 << 10

// Exec runs a command in a pod's container, over WebSocket or SPDY.
func (h *Handler) Exec(w http.ResponseWriter, r *http.Request, namespace, name string) error {
	command := r.URL.Query()["command"]
	if len(command) == 0 {
		return badRequest("you must specify at least one command for the container")
	}
	exec := &insidepb.Exec{Command: &insidepb.Command{Args: command, Tty: flag(r.URL.Query(), "tty")}}
	return h.serveSession(w, r, namespace, name, &insidepb.Start{Kind: &insidepb.Start_Exec{Exec: exec}})
}

// Attach connects to the main process of a pod's container, over WebSocket or SPDY.
func (h *Handler) Attach(w http.ResponseWriter, r *http.Request, namespace, name string) error {
	return h.serveSession(w, r, namespace, name, &insidepb.Start{Kind: &insidepb.Start_Attach{Attach: new(insidepb.Attach)}})
}

// locate checks that the user may access a running container, and returns the container's ID and a context that
// addresses its node. It runs before the connection is upgraded, because later errors cannot have an HTTP status.
func (h *Handler) locate(ctx context.Context, p view.Pod, container string) (context.Context, string, error) {
	if p.Task.GetNodeId() == "" {
		return nil, "", badRequest("pod %s does not have a host assigned", p.Name)
	}
	target := p.Task.GetId()
	if i := p.ContainerIndex(container); i > 0 {
		target += ":" + pod.At(p.Task.GetSpec(), i).GetName()
	}
	if p.ContainerState(container).Running == nil {
		return nil, "", badRequest("container %s of pod %s is not running", container, p.Name)
	}
	found, err := insidepb.NewFinderServiceClient(h.conn).FindContainer(ctx, &insidepb.FindContainerRequest{Target: target, CheckExec: true})
	if err != nil {
		return nil, "", err
	}
	return call.To(ctx, found.GetNodeId()), found.GetContainerId(), nil
}

func (h *Handler) serveSession(w http.ResponseWriter, r *http.Request, namespace, name string, start *insidepb.Start) error {
	query := r.URL.Query()
	p, container, err := h.container(namespace, name, query)
	if err != nil {
		return err
	}
	tty := flag(query, "tty")
	options := &remotecommand.Options{Stdin: flag(query, "stdin"), Stdout: flag(query, "stdout"), Stderr: flag(query, "stderr") && !tty, TTY: tty}
	if !options.Stdin && !options.Stdout && !options.Stderr {
		return badRequest("you must specify at least 1 of stdin, stdout, stderr")
	}
	ctx, containerID, err := h.locate(r.Context(), p, container)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	start.ContainerId, start.Stdin = containerID, options.Stdin
	if attach := start.GetAttach(); attach != nil {
		attach.StdinOnce = slices.ContainsFunc(slices.Concat(p.Spec.InitContainers, p.Spec.Containers), func(c corev1.Container) bool {
			return c.Name == container && c.StdinOnce && !c.TTY
		})
	}
	s := &session{api: insidepb.NewInsideServiceClient(h.conn), start: start}
	w, r = &disconnectNotifier{w, cancel}, r.WithContext(ctx)
	if wsstream.IsWebSocketRequestWithStreamCloseProtocol(r) {
		serveWebSocket(w, r, s, options)
		return nil
	}
	remotecommand.ServeExec(w, r, s, name, "", container, nil, options, idleTimeout, creationTimeout, remotecommand.SupportedStreamingProtocols)
	return nil
}

// session is an exec or attach session in a container.
type session struct {
	api   insidepb.InsideServiceClient
	start *insidepb.Start
}

// terminal contains the client's streams. A stream is nil if the client has not requested it.
type terminal struct {
	stdin          io.Reader
	stdout, stderr io.Writer
	sizes          <-chan remotecommand.TerminalSize
}

// ExecInContainer implements [remotecommand.Executor].
func (s *session) ExecInContainer(
	ctx context.Context, _, _, _ string, _ []string, in io.Reader, out, errOut io.WriteCloser, tty bool, sizes <-chan remotecommand.TerminalSize, _ time.Duration,
) error {
	t := terminal{stdin: in, stdout: out, stderr: errOut}
	if tty {
		t.sizes = sizes
	}
	return s.run(ctx, t)
}

// run connects the terminal to the process until the process exits. A command's non-zero exit code is returned as a
// [utilexec.CodeExitError].
func (s *session) run(ctx context.Context, t terminal) error {
	s.start.Size, t.stdin = initialSize(ctx, t)
	stream, err := s.api.OpenSession(ctx)
	if err != nil {
		return err
	}
	// Recv reports the cause of a failed Send.
	_ = stream.Send(&insidepb.OpenSessionRequest{Kind: &insidepb.OpenSessionRequest_Start{Start: s.start}})
	for {
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		switch kind := response.GetKind().(type) {
		case *insidepb.OpenSessionResponse_SessionId:
			go s.resize(ctx, kind.SessionId, t.sizes)
			if s.start.GetStdin() {
				go sendInput(stream, t.stdin)
			}
		case *insidepb.OpenSessionResponse_Stdout:
			err = writeTo(t.stdout, kind.Stdout)
		case *insidepb.OpenSessionResponse_Stderr:
			err = writeTo(t.stderr, kind.Stderr)
		case *insidepb.OpenSessionResponse_Notice:
			err = writeTo(t.stderr, []byte(kind.Notice+"\n"))
		case *insidepb.OpenSessionResponse_Exit:
			return s.exitError(kind.Exit)
		}
		if err != nil {
			return err
		}
	}
}

// initialSize waits briefly for the client's first terminal size, so that the process starts with that size. All
// streams share one connection, so unread input would block the resize message. initialSize therefore reads the input
// ahead, and the caller must use the returned reader instead of t.stdin.
func initialSize(ctx context.Context, t terminal) (*insidepb.Size, io.Reader) {
	const timeout = 500 * time.Millisecond
	if t.sizes == nil {
		return nil, t.stdin
	}
	if t.stdin != nil {
		t.stdin = readAhead(ctx, t.stdin)
	}
	select {
	case size, ok := <-t.sizes:
		if ok {
			return sizeOf(size), t.stdin
		}
	case <-time.After(timeout):
	}
	return nil, t.stdin
}

// readAhead reads r in the background, a few chunks ahead of the returned reader, until ctx is done.
func readAhead(ctx context.Context, r io.Reader) io.Reader {
	const maxChunks = 16
	chunks := make(chan []byte, maxChunks)
	out, in := io.Pipe()
	context.AfterFunc(ctx, func() { _ = out.Close() })
	var readErr error
	go func() {
		defer close(chunks)
		readErr = pump(r, func(data []byte) error {
			chunks <- slices.Clone(data)
			return ctx.Err()
		})
	}()
	go func() {
		for data := range chunks {
			_, _ = in.Write(data) // fails only once ctx is done
		}
		in.CloseWithError(readErr)
	}()
	return out
}

func sizeOf(size remotecommand.TerminalSize) *insidepb.Size {
	return &insidepb.Size{Columns: uint32(size.Width), Rows: uint32(size.Height)}
}

func (s *session) resize(ctx context.Context, id string, sizes <-chan remotecommand.TerminalSize) {
	if sizes == nil {
		return
	}
	for size := range sizes {
		// A failed resize must not end the session.
		_, _ = s.api.ResizeSession(ctx, &insidepb.ResizeSessionRequest{SessionId: id, Size: sizeOf(size)})
	}
}

// exitError returns the result for the client. As in Kubernetes, an attachment reports no exit code.
func (s *session) exitError(exit *insidepb.Exit) error {
	switch {
	case exit.GetErr() != "":
		return errors.New(exit.GetErr())
	case exit.GetCode() == 0 || s.start.GetAttach() != nil:
		return nil
	}
	return utilexec.CodeExitError{Err: fmt.Errorf("exit code %d", exit.GetCode()), Code: int(exit.GetCode())}
}

func sendInput(stream insidepb.InsideService_OpenSessionClient, stdin io.Reader) {
	err := pump(stdin, func(data []byte) error {
		return stream.Send(&insidepb.OpenSessionRequest{Kind: &insidepb.OpenSessionRequest_Stdin{Stdin: data}})
	})
	if err == nil {
		_ = stream.CloseSend() // always nil
	}
}

// pump passes the content of r to send. It returns nil at the end of r.
func pump(r io.Reader, send func([]byte) error) error {
	buffer := make([]byte, chunkSize)
	for {
		n, err := r.Read(buffer)
		if n > 0 {
			if err := send(buffer[:n]); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// writeTo writes data to w. If the client did not request the stream, w is nil and the data is discarded.
func writeTo(w io.Writer, data []byte) error {
	if w == nil {
		return nil
	}
	_, err := w.Write(data)
	return err
}
