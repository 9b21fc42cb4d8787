package observe

import (
	"context"
	"io"
	"testing"

	"google.golang.org/grpc"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/gateway/dashboard/session"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// execEventConn is a connection whose streams deliver the event of one exec session.
type execEventConn struct{ grpc.ClientConnInterface }

func (execEventConn) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return new(execEventStream), nil
}

type execEventStream struct {
	grpc.ClientStream
	sent bool
}

func (*execEventStream) SendMsg(any) error { return nil }

func (*execEventStream) CloseSend() error { return nil }

func (s *execEventStream) RecvMsg(m any) error {
	if s.sent {
		return io.EOF
	}
	s.sent = true
	m.(*eventspb.WatchEventsResponse).Events = []*eventspb.Event{{Action: "exec_start: psql"}}
	return nil
}

func TestEventsHideExecCommandsFromViewerLinks(t *testing.T) {
	for role, want := range map[session.Role]string{session.Viewer: "exec_start: (hidden)", session.Operator: "exec_start: psql"} {
		events, _, err := ReadEvents(t.Context(), &ui.Request{Conn: execEventConn{}, Link: role}, new(eventspb.WatchEventsRequest))
		if err != nil || len(events) != 1 || events[0].GetAction() != want {
			t.Errorf("%s: got %v, %v; want %q", role, events, err, want)
		}
	}
}
