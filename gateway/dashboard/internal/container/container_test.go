package container

import (
	"context"
	"io"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	containerspb "github.com/muster/muster/proto/containers/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
)

// oneLineLog is a connection and its only stream.
type oneLineLog struct {
	grpc.ClientConnInterface
	grpc.ClientStream
	sent bool
}

func (l *oneLineLog) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return l, nil
}
func (*oneLineLog) SendMsg(any) error { return nil }
func (*oneLineLog) CloseSend() error  { return nil }

func (l *oneLineLog) RecvMsg(m any) error {
	if l.sent {
		return io.EOF
	}
	m.(*containerspb.ReadLogResponse).Message, l.sent = &logspb.LogMessage{Data: []byte("last words")}, true
	return nil
}

func TestFailedContainerShowsItsLastLines(t *testing.T) {
	failed := func(context.Context, *ui.Request) (*ui.Subject, error) {
		return &ui.Subject{ContainerID: "c", Status: ui.Status{Tone: ui.Bad}, Actions: []ui.Action{{}}}, nil
	}
	for _, allowed := range []bool{true, false} {
		r := &ui.Request{Conn: new(oneLineLog), Allows: func(string, string) bool { return allowed }}
		html, err := ui.Load(t.Context(), r, failed, details).Fragment()
		if err != nil || strings.Contains(string(html), "last words") != allowed {
			t.Errorf("allowed=%t: %v\n%s", allowed, err, html)
		}
	}
}
