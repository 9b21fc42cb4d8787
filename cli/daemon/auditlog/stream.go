package auditlog

import (
	"io"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/muster/muster/manager/forward"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/id"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

const (
	// maxExit is more than a session's last message takes, in bytes.
	maxExit = 1 << 10
	// requestTimeout is how long a refusal is held back for the request to arrive.
	requestTimeout = 100 * time.Millisecond
)

// Stream implements [mtls.Auditor]. It also sees single calls that this node hands on.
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
		// A call for the leader is checked there, and a session answers once its process runs.
		s.startsOnSend, s.startsOnRecv = d.IsStreamingServer(), d.IsStreamingClient() && !rule.Leader && !s.isSession()
	}
	err := serve(s)
	inLog := rule.Leader && s.Recorded() // any other call may have been answered by a worker
	if o := s.end(err); err != nil || !inLog || o.stream != "" {
		r.record(ctx, o)
	}
	return err
}

// stream watches the messages of a call, which are frames if the call is handed on.
type stream struct {
	call.RecordedStream
	recorder *Recorder
	method   string
	// These say which message shows that the call has passed all checks: the first that is
	// sent, or the second that its handler asks for.
	startsOnSend, startsOnRecv bool

	mu    sync.Mutex
	id    string // set by the start
	asked bool   // RecvMsg was called
	ended bool
	first []byte // the request; nil until it has come
	last  []byte // the newest response of a session, if it may be the exit
}

func (s *stream) isSession() bool {
	return s.method == insidepb.InsideService_OpenSession_FullMethodName
}

// RecvMsg implements grpc.ServerStream.
func (s *stream) RecvMsg(m any) error {
	s.mu.Lock()
	again, ended := s.asked, s.ended
	s.asked = true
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
	first := wire(m, call.MaxMessage)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.first = first
	return nil
}

// SendMsg implements grpc.ServerStream.
func (s *stream) SendMsg(m any) error {
	if s.startsOnSend {
		s.start()
	}
	if s.isSession() {
		last := wire(m, maxExit)
		s.mu.Lock()
		s.last = last
		s.mu.Unlock()
	}
	return s.ServerStream.SendMsg(m)
}

// start records that the stream is under way, once.
func (s *stream) start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.id == "" && !s.ended {
		s.id = id.New()
		s.recorder.record(s.Context(), outcome{method: s.method, request: s.request(), stream: s.id, running: true})
	}
}

// end returns the outcome of the call. A goroutine of its handler may still try to receive.
func (s *stream) end(err error) outcome {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
	return outcome{method: s.method, request: s.request(), err: err, stream: s.id, exitCode: s.exitCode()}
}

// request returns what decodes the request. It needs s.mu, as exitCode does; its result does not.
func (s *stream) request() func() proto.Message {
	first, unread := s.first, !s.asked && s.ended && isKnown(call.From(s.Context()))
	return func() proto.Message {
		m := newRequest(s.method)
		if m != nil && unread {
			return s.receiveLate(m)
		}
		if m == nil || proto.Unmarshal(first, m) != nil {
			return nil
		}
		return m
	}
}

// newRequest returns an empty request of a method, or nil if there is no such method.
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

// receiveLate gets the request of a call that was refused unread: the record should say
// what was tried. The goroutine ends with the call.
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

// wire returns a copy of a message or a frame as it is sent; nil if that exceeds limit bytes.
func wire(m any, limit int) []byte {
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
