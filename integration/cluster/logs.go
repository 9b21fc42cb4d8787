package cluster

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/proto/loggrep"
	logspb "github.com/muster/muster/proto/logs/v1"
)

// fakeLogs provides the logs of a node's tasks: each task logged one line, a minute ago.
type fakeLogs struct{ node *Node }

// Read implements worker.Logs.
func (j fakeLogs) Read(_ context.Context, taskID string, o *logspb.LogOptions, emit func(*logspb.LogMessage) error) error {
	at := time.Now().Add(-time.Minute)
	line := []byte("hello from " + j.node.Name + "\n")
	pattern, err := loggrep.Compile(o.GetGrep())
	if err != nil {
		return err
	}
	early := o.GetSince() != nil && at.Before(o.GetSince().AsTime())
	late := o.GetUntil() != nil && at.After(o.GetUntil().AsTime())
	if o.GetTail() == 0 || early || late || !pattern.Match(line) {
		return nil
	}
	return emit(&logspb.LogMessage{
		TaskId: taskID, At: timestamppb.New(at), Stream: logspb.LogMessage_STREAM_STDOUT, Data: line,
	})
}
