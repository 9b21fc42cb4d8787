package divergence

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"google.golang.org/grpc"

	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// markerFile keeps a manager halted over restarts: its snapshots may hold what is wrong.
const markerFile = "diverged"

// Refusal is what a manager that has halted for a finding answers.
func Refusal(finding string) error {
	return call.ErrHalted(finding +
		`: run "muster swarm leave --force" here and "muster node rm --force" for this node on another manager, then join again`)
}

// Mark notes a finding in a node's state directory.
func Mark(dir, finding string) error {
	return atomicfile.Write(filepath.Join(dir, markerFile), []byte(finding))
}

// Check returns the [Refusal] if the directory is marked.
func Check(dir string) error {
	finding, err := os.ReadFile(filepath.Join(dir, markerFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read why this manager has halted: %w", err)
	}
	return Refusal(string(finding))
}

// Unmark undoes Mark.
func Unmark(dir string) error { return os.RemoveAll(filepath.Join(dir, markerFile)) }

// Report has the manager at conn record that the caller halts.
func Report(ctx context.Context, conn grpc.ClientConnInterface, finding string) error {
	note := &eventspb.Note{Type: event.Node, Action: event.Diverged, Reason: finding}
	_, err := eventspb.NewEventServiceClient(conn).ReportEvents(ctx, &eventspb.ReportEventsRequest{Notes: []*eventspb.Note{note}})
	return err
}
