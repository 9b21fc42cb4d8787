package agent

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"

	"google.golang.org/grpc"

	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// unencodableStream is a stream on which no message can be encoded.
type unencodableStream struct{ grpc.ClientStream }

func (unencodableStream) Context() context.Context { return context.Background() }
func (unencodableStream) SendMsg(any) error        { panic("a message that could not be encoded was sent") }

// TestUnencodableMessageIsDropped checks that the message is dropped and logged, and that the session
// continues.
func TestUnencodableMessageIsDropped(t *testing.T) {
	var log bytes.Buffer
	s := &sender{log: slog.New(slog.NewTextHandler(&log, nil)), stream: &grpc.GenericClientStream[dispatchpb.SessionRequest, dispatchpb.SessionResponse]{
		ClientStream: unencodableStream{},
	}}
	if err := s.send(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Heartbeat{}}); err != nil {
		t.Errorf("send = %v, want nil", err)
	}
	if !strings.Contains(log.String(), "dropped a message") {
		t.Errorf("the dropped message was not logged: %s", log.String())
	}
}
