package inside

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	mobyterm "github.com/moby/term"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/chunk"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

// controlTimeout is the timeout for forwarding a signal or a terminal resize.
const controlTimeout = 5 * time.Second

// session connects this process's streams, terminal and signals to a process in a task.
type session struct {
	env    *command.Env
	target target
	// tty is set if the process has a terminal. detachKeys apply only with a terminal. proxySignals applies only
	// without a terminal.
	tty          bool
	detachKeys   []byte
	proxySignals bool

	stream insidepb.InsideService_OpenSessionClient
	id     string
	raw    bool // the user's terminal is in raw mode
}

// run returns when the process has exited or the user has detached.
func (s *session) run(interruptible context.Context, start *insidepb.Start) error {
	typed := s.tty && start.GetStdin()
	if _, ok := stdinTerminal(s.env); typed && !ok {
		return command.Misusef("standard input is not a terminal: omit -t, or attach with --no-stdin")
	}
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(s.target.on(interruptible)))
	defer cancel(nil)
	ignoreInterrupts := context.AfterFunc(interruptible, func() { cancel(nil) })
	defer ignoreInterrupts()
	if err := s.open(ctx, start); err != nil {
		return err
	}
	signals := make(chan os.Signal, 8)
	switch {
	case s.env.Notify == nil:
	case s.tty:
		defer notifyResize(s.env, signals)()
	case s.proxySignals:
		defer s.env.Notify(signals, slices.Collect(maps.Keys(proxiedSignals))...)()
		ignoreInterrupts()
	}
	go func() { cancel(s.relay(ctx, signals)) }()
	if s.raw = typed; s.raw {
		restore, err := makeRaw(s.env)
		if err != nil {
			return err
		}
		defer restore()
	}
	if start.GetStdin() {
		go s.sendInput(cancel)
	}
	for {
		if done, err := s.receive(ctx); done {
			return err
		}
	}
}

// open returns once the process runs.
func (s *session) open(ctx context.Context, start *insidepb.Start) (err error) {
	if s.stream, err = s.target.client.OpenSession(ctx); err != nil {
		return err
	}
	start.ContainerId = s.target.GetContainerId()
	if s.tty {
		start.Size = terminalSize(s.env)
	}
	// io.EOF means that the call has ended. Recv returns the cause.
	if err := s.stream.Send(&insidepb.OpenSessionRequest{Kind: &insidepb.OpenSessionRequest_Start{Start: start}}); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	for done := false; !done && s.id == ""; {
		done, err = s.receive(ctx)
	}
	return err
}

// receive acts on one message from the node.
func (s *session) receive(ctx context.Context) (done bool, err error) {
	r, err := s.stream.Recv()
	switch {
	case errors.Is(err, io.EOF): // detached
		return true, nil
	case ctx.Err() != nil:
		return true, context.Cause(ctx)
	case s.id != "" && errdefs.IsUnavailable(err):
		return true, fmt.Errorf("the connection to %s was lost: %w", s.target.GetName(), err)
	}
	switch m := r.GetKind().(type) {
	case *insidepb.OpenSessionResponse_SessionId:
		s.id = m.SessionId
	case *insidepb.OpenSessionResponse_Stdout:
		_, err = s.env.Out.Write(m.Stdout)
	case *insidepb.OpenSessionResponse_Stderr:
		_, err = s.env.Err.Write(m.Stderr)
	case *insidepb.OpenSessionResponse_Notice:
		fmt.Fprintf(s.env.Err, "muster: %s\n", command.Printable(m.Notice))
		if s.raw {
			fmt.Fprint(s.env.Err, "\r")
		}
	case *insidepb.OpenSessionResponse_Exit:
		return true, exitError(m.Exit)
	}
	return err != nil, err
}

func exitError(e *insidepb.Exit) error {
	if e.GetCode() == 0 {
		return nil
	}
	return &command.StatusError{Status: int(e.GetCode()), Err: errors.New(e.GetErr())}
}

// sendInput forwards standard input until EOF or the detach keys. A read error fails the session,
// so that the process does not mistake partial input for complete input.
func (s *session) sendInput(fail context.CancelCauseFunc) {
	in := s.env.In
	if s.raw {
		in = rawInput(in)
	}
	if s.raw && len(s.detachKeys) > 0 {
		in = mobyterm.NewEscapeProxy(in, s.detachKeys)
	}
	_, err := io.Copy(chunk.Writer(func(data []byte) error {
		return s.stream.Send(&insidepb.OpenSessionRequest{Kind: &insidepb.OpenSessionRequest_Stdin{Stdin: data}})
	}), in)
	switch {
	case err == nil:
		_ = s.stream.CloseSend()
	case errors.Is(err, mobyterm.EscapeError{}):
		_ = s.stream.Send(&insidepb.OpenSessionRequest{Kind: &insidepb.OpenSessionRequest_Detach{Detach: true}})
	case !errors.Is(err, io.EOF):
		fail(fmt.Errorf("read standard input: %w", err))
	}
}

// relay forwards signals or, if the process has a terminal, changes of the terminal size. The second SIGINT or SIGTERM
// closes the session instead, so that the user can disconnect from a process that ignores these signals.
func (s *session) relay(ctx context.Context, signals <-chan os.Signal) error {
	for stopRequested := false; ; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case sig := <-signals:
			ends := sig == syscall.SIGINT || sig == syscall.SIGTERM
			if ends && stopRequested {
				return context.Canceled
			}
			stopRequested = stopRequested || ends
			if err := s.signal(ctx, sig); ends && err != nil && !errdefs.IsNotFound(err) {
				return fmt.Errorf("forward signal: %w", err)
			}
		}
	}
}

func (s *session) signal(ctx context.Context, sig os.Signal) (err error) {
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	if s.tty {
		_, err = s.target.client.ResizeSession(ctx, &insidepb.ResizeSessionRequest{SessionId: s.id, Size: terminalSize(s.env)})
	} else {
		_, err = s.target.client.SignalSession(ctx, &insidepb.SignalSessionRequest{SessionId: s.id, Signal: strconv.Itoa(proxiedSignals[sig])})
	}
	return err
}
