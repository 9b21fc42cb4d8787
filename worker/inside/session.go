package inside

import (
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/task/oneoff"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/event"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/worker/executor"
)

// maxReason limits the length, in bytes, of the message that explains why a command could not be executed.
const maxReason = 1 << 10

// session is a user's connection to a process. The session outlives its gRPC call if the user detaches.
type session struct {
	server *Server
	id     string
	opener call.Principal
	in     container
	start  *insidepb.Start
	out    output
	hangUp context.CancelFunc

	process executor.Process
	started atomic.Bool // true once the process field is set
}

// OpenSession connects the caller to a process.
func (s *Server) OpenSession(stream insidepb.InsideService_OpenSessionServer) error {
	r, err := receiveFirst(stream.Recv)
	if err != nil {
		return err
	}
	if err := checkStart(r.GetStart()); err != nil {
		return err
	}
	c, sessionID, err := s.kind().admit(r.GetStart())
	if err != nil {
		return err
	}
	one := &session{server: s, id: sessionID, in: c, start: r.GetStart(), out: output{stream: stream, lastProgress: time.Now()}}
	one.opener = call.From(stream.Context())
	defer one.out.close()
	ended, err := one.open(stream.Context())
	if failure, ok := errors.AsType[*executor.NotExecuted](err); ok {
		one.out.exit(&insidepb.Exit{Code: failure.Code(), Err: text.Clean(failure.Reason, maxReason)})
		return nil
	}
	if err != nil || one.start.GetExec().GetDetached() {
		return err
	}
	return one.serveClient(stream, ended)
}

// open starts the process. The returned channel receives a value once all output and the exit
// status have been sent.
func (s *session) open(ctx context.Context) (_ <-chan error, err error) {
	var sessionCtx context.Context
	sessionCtx, s.hangUp = context.WithCancel(context.WithoutCancel(ctx))
	if err := s.server.sessions.add(s); err != nil {
		return nil, err
	}
	if s.attaches() {
		s.process, err = s.server.kind().attach(ctx, s)
	} else {
		s.process, err = s.server.Runtime.Open(ctx, s.id, s.start, s.out.progress)
	}
	if err != nil {
		s.server.sessions.remove(s)
		return nil, explainTimeout(err)
	}
	s.started.Store(true)
	s.recordStart(ctx)
	if size := s.start.GetSize(); s.attaches() && size != nil {
		_ = s.process.Resize(ctx, size) // the session works even if the resize fails
	}
	opened := &insidepb.OpenSessionResponse{Kind: &insidepb.OpenSessionResponse_SessionId{SessionId: s.id}}
	if command, ok := s.process.(interface{ Pid() uint32 }); ok {
		opened.Pid = command.Pid()
	}
	isOneOff := slices.Equal(s.start.GetExec().GetCommand().GetArgs(), []string{oneoff.Command})
	if command, ok := s.process.(interface{ Program() string }); ok && isOneOff {
		opened.Program = text.Clean(command.Program(), maxReason)
	}
	s.out.send(opened)
	done := make(chan error, 1)
	go func() {
		defer s.server.sessions.remove(s)
		done <- s.wait(sessionCtx)
		if err := s.process.Close(context.WithoutCancel(sessionCtx)); err != nil && !errdefs.IsNotFound(err) {
			s.server.Log.WarnContext(sessionCtx, "cannot clean up a session's process", "container", s.in.id, "err", err)
		}
	}()
	return done, nil
}

func (s *session) attaches() bool { return s.start.GetAttach() != nil }

// execID identifies the session in events.
func (s *session) execID() string {
	if own := s.start.GetExec().GetId(); own != "" {
		return own
	}
	return s.id
}

// recordStart emits the event for the start of a session.
func (s *session) recordStart(ctx context.Context) {
	cmd, attributes := commandOf(s.start), []string{"execID", s.execID()}
	if cmd.GetUser() != "" {
		attributes = append(attributes, "user", cmd.GetUser())
	}
	if cmd.GetPrivileged() {
		attributes = append(attributes, "privileged", "true")
	}
	switch {
	case s.attaches():
		s.in.record(ctx, event.Attach)
	case s.start.GetDebug() != nil:
		s.in.record(ctx, event.Debug, append(attributes, "debugImage", s.start.GetDebug().GetImage().GetReference())...)
	default:
		for _, action := range s.server.kind().execActions(cmd.GetArgs()) {
			s.in.record(ctx, action, attributes...)
		}
	}
}

func (s *session) wait(ctx context.Context) error {
	code, err := s.process.Wait(ctx, &s.out)
	switch {
	case s.attaches() && err != nil: // the session ended before the process
		s.in.record(ctx, event.Detach)
	case !s.attaches() && err == nil:
		s.in.record(ctx, event.ExecDie, "execID", s.execID(), event.ExitCode, strconv.Itoa(int(code)))
	}
	if err == nil && !s.start.GetExec().GetDetached() {
		s.out.exit(&insidepb.Exit{Code: code})
	}
	return err
}

// serveClient serves the client until the process exits or the client disconnects.
func (s *session) serveClient(stream insidepb.InsideService_OpenSessionServer, done <-chan error) (err error) {
	left := make(chan error, 1)
	go func() {
		if err := s.feed(stream); errors.Is(err, io.EOF) {
			_ = s.process.CloseStdin(stream.Context()) // the process may have exited
		} else {
			left <- err
		}
	}()
	select {
	case err = <-done:
		return err
	case err = <-left:
	case <-stream.Context().Done(): // feed may be blocked writing to the process
		err = stream.Context().Err()
	}
	if err != nil || s.attaches() {
		s.hangUp()
	} else {
		s.in.record(stream.Context(), event.ExecDetach, "execID", s.execID())
	}
	return err
}

// feed forwards the client's input. It returns nil when the client detaches.
func (s *session) feed(stream insidepb.InsideService_OpenSessionServer) error {
	for {
		r, err := stream.Recv()
		_, isInput := r.GetKind().(*insidepb.OpenSessionRequest_Stdin)
		switch {
		case err != nil:
			return err
		case isInput && s.start.GetStdin():
			_, _ = s.process.Write(r.GetStdin()) // a process may close stdin and keep running
		case r.GetDetach() && s.start.GetDebug() == nil:
			return nil
		default:
			return errtext.Invalidf("a started session accepts only input (if stdin was requested) and detach (except in a debug session)")
		}
	}
}

// ResizeSession sets the size of a session's terminal.
func (s *Server) ResizeSession(ctx context.Context, r *insidepb.ResizeSessionRequest) (*insidepb.ResizeSessionResponse, error) {
	if err := checkSize(r.GetSize()); err != nil {
		return nil, err
	}
	one, err := s.sessions.started(call.From(ctx), r.GetSessionId())
	if err != nil {
		return nil, err
	}
	return &insidepb.ResizeSessionResponse{}, one.process.Resize(ctx, r.GetSize())
}

// SignalSession signals a session's process.
func (s *Server) SignalSession(ctx context.Context, r *insidepb.SignalSessionRequest) (*insidepb.SignalSessionResponse, error) {
	sig, err := spec.Signal(r.GetSignal())
	if err != nil {
		return nil, err
	}
	one, err := s.sessions.started(call.From(ctx), r.GetSessionId())
	if err != nil {
		return nil, err
	}
	return &insidepb.SignalSessionResponse{}, one.process.Signal(ctx, sig)
}
