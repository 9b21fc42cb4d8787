package auditlog

import (
	"io"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/muster/muster/internal/task/oneoff"
	"github.com/muster/muster/manager/forward"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/id"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

const (
	// maxExitSize is an upper bound on the size of a session's first and last message, in bytes.
	maxExitSize = 1 << 10
	// requestTimeout is how long a rejection is delayed to wait for the request message.
	requestTimeout = 100 * time.Millisecond
)

// Stream implements [mtls.Auditor]. It also receives the unary calls that this node forwards.
func (r *Recorder) Stream(in grpc.ServerStream, method string, serve func(grpc.ServerStream) error) error {
	ctx := in.Context()
	if call.IsForwarded(ctx) {
		return serve(in)
	}
	rule, _ := call.Lookup(method)
	if !rule.Audited && call.From(ctx).Kind != call.Person {
		err := serve(in)
		r.record(ctx, outcome{method: method, request: func() proto.Message { return nil }, err: err})
		return err
	}
	s := &stream{RecordedStream: call.RecordedStream{ServerStream: in}, recorder: r, method: method}
	if rule.Audited {
		d := call.Describe(method)
		// A client stream normally counts as started at the handler's second receive. Calls for the leader and sessions
		// count as started only at the first response. A call for the leader is checked only by the leader, and a
		// session responds once its process is running.
		s.startsOnSend, s.startsOnRecv = d.IsStreamingServer(), d.IsStreamingClient() && !rule.Leader && !s.isSession()
	}
	err := serve(s)
	// A gRPC trailer shows whether the raft log has recorded the call. Trust the trailer only on calls for the leader.
	// On other calls, it may come from a worker.
	inLog := rule.Leader && s.Recorded()
	if o := s.end(err); err != nil || !inLog || o.stream != "" {
		r.record(ctx, o)
	}
	return err
}

// stream observes the messages of a call. They are raw frames if the call is forwarded.
type stream struct {
	call.RecordedStream
	recorder *Recorder
	method   string
	// These fields select the event after which the call is known to have passed all checks. With startsOnSend, the
	// event is the handler's first send. With startsOnRecv, the event is the handler's second receive.
	startsOnSend, startsOnRecv bool

	mu         sync.Mutex
	id         string // set by start
	recvCalled bool   // RecvMsg was called
	ended      bool
	first      []byte // the request; nil until received
	program    string // of a one-off task, as its node has reported it
	last       []byte // the latest response of a session, if it may contain the exit code
}

func (s *stream) isSession() bool {
	return s.method == insidepb.InsideService_OpenSession_FullMethodName
}

// RecvMsg implements grpc.ServerStream.
func (s *stream) RecvMsg(m any) error {
	s.mu.Lock()
	again, ended := s.recvCalled, s.ended
	s.recvCalled = true
	s.mu.Unlock()
	if ended {
		return io.EOF
	}
	if again {
		if s.startsOnRecv {
			s.start()
		}
		return s.ServerStream.RecvMsg(m)
	}
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	first := wireBytes(m, call.MaxMessage)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.first = first
	return nil
}

// SendMsg implements grpc.ServerStream.
func (s *stream) SendMsg(m any) error {
	if s.isSession() {
		s.observe(wireBytes(m, maxExitSize))
	}
	if s.startsOnSend {
		s.start()
	}
	return s.ServerStream.SendMsg(m)
}

// observe keeps a session's latest response, and the program in its first one.
func (s *stream) observe(response []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = response
	var r insidepb.OpenSessionResponse
	if s.id == "" && proto.Unmarshal(response, &r) == nil {
		s.program = r.GetProgram()
	}
}

// start records, once, that the stream has started.
func (s *stream) start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.id == "" && !s.ended {
		s.id = id.New()
		s.recorder.record(s.Context(), outcome{method: s.method, request: s.request(), stream: s.id, running: true})
	}
}

// end returns the outcome of the call. A goroutine of the call's handler may still call RecvMsg.
func (s *stream) end(err error) outcome {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
	return outcome{method: s.method, request: s.request(), err: err, stream: s.id, exitCode: s.exitCode()}
}

// request returns a function that decodes the request. Like exitCode, it requires s.mu to be held. The returned
// function may be called without the lock.
func (s *stream) request() func() proto.Message {
	first, program, unread := s.first, s.program, !s.recvCalled && s.ended && isKnown(call.From(s.Context()))
	return func() proto.Message {
		m := newRequest(s.method)
		if m != nil && unread {
			return s.receiveLate(m)
		}
		if m == nil || proto.Unmarshal(first, m) != nil {
			return nil
		}
		nameProgram(m, program)
		return m
	}
}

// nameProgram replaces the placeholder in the request of a one-off task's session. A node cannot rename any other program.
func nameProgram(request proto.Message, program string) {
	open, _ := request.(*insidepb.OpenSessionRequest)
	if c := open.GetStart().GetExec().GetCommand(); program != "" && slices.Equal(c.GetArgs(), []string{oneoff.Command}) {
		c.Args = []string{program}
	}
}

// newRequest returns an empty request message for a method, or nil if there is no such method.
func newRequest(fullMethod string) proto.Message {
	method := call.Describe(fullMethod)
	if method == nil {
		return nil
	}
	kind, err := protoregistry.GlobalTypes.FindMessageByName(method.Input().FullName())
	if err != nil {
		return nil
	}
	return kind.New().Interface()
}

// receiveLate receives the request of a call that was rejected before its handler read the request, so that the record
// shows the attempted operation. The goroutine exits when the call ends.
func (s *stream) receiveLate(m proto.Message) proto.Message {
	received := make(chan error, 1)
	go func() { received <- s.ServerStream.RecvMsg(m) }()
	select {
	case err := <-received:
		if err == nil {
			return m
		}
	case <-time.After(requestTimeout):
	}
	return nil
}

func (s *stream) exitCode() *int32 {
	var r insidepb.OpenSessionResponse
	if proto.Unmarshal(s.last, &r) != nil || r.GetExit() == nil {
		return nil
	}
	return &r.GetExit().Code
}

// wireBytes returns a copy of the wire encoding of a message or frame, or nil if it exceeds limit bytes.
func wireBytes(m any, limit int) []byte {
	data, err := forward.Codec().Marshal(m)
	if err != nil {
		return nil
	}
	defer data.Free()
	if data.Len() > limit {
		return nil
	}
	return data.Materialize()
}
