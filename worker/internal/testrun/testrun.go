// Package testrun runs a backup test on a node: it restores the scratch copies, and drives the scratch task with an
// ordinary task controller. See manager/internal/volume/testrun/DESIGN.md.
package testrun

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/volume/scratch"
	logspb "github.com/muster/muster/proto/logs/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/task"
)

type result = nodepb.TestBackupResponse_Result

// Test is one backup test. Logs may be nil.
type Test struct {
	Request *nodepb.TestBackupRequest
	Send    func(*nodepb.TestBackupResponse) error
	// Restore fills a scratch copy, and reports whether any of the subpaths has data.
	Restore  func(ctx context.Context, taskID string, t *nodepb.RestoreVolumesRequest_Target, subpaths []string) (bool, error)
	Executor executor.Executor
	Mesh     task.Mesh
	Logs     interface {
		Read(ctx context.Context, taskID string, opts *logspb.LogOptions, emit func(*logspb.LogMessage) error) error
	}
	NodeIP string
	Log    *slog.Logger
}

// Run tests the backup, removes the task with its copies, and sends the result. An error means that the test could not
// run. Unless removed is true, the caller must remove the task.
func (t Test) Run(ctx context.Context) (removed bool, _ error) {
	own := t.Request.GetAssignment().GetTask()
	if len(t.Request.GetVolumes()) == 0 {
		return true, errtext.Invalidf("cannot test a backup: the list of volumes is empty")
	}
	if !scratch.IsTask(own.GetId()) || pod.Main(own.GetSpec()) == nil {
		return true, errtext.Invalidf("a backup test needs a scratch task")
	}
	outcome, err := t.run(ctx)
	removed = true
	for _, c := range slices.Backward(own.GetSpec().GetContainers()) { // the main container has the shared resources
		if removed {
			err := t.Executor.Remove(ctx, pod.ContainerID(own.GetId(), c.GetName()))
			removed = err == nil || errdefs.IsNotFound(err)
		}
	}
	if err != nil {
		return removed, err
	}
	return removed, t.Send(&nodepb.TestBackupResponse{Result: outcome})
}

func (t Test) run(ctx context.Context) (*result, error) {
	own, began := t.Request.GetAssignment().GetTask(), time.Now()
	empty, err := isolateMounts(own.GetSpec(), t.Request.GetVolumes())
	if err != nil {
		return nil, err
	}
	for i, v := range t.Request.GetVolumes() {
		name := v.GetVolume().GetSpec().GetName()
		t.announce(fmt.Sprintf("restoring backup %.8s of volume %s", v.GetBackupId(), name))
		switch hasData, err := t.Restore(ctx, own.GetId(), v, subpathsOf(own.GetSpec(), name)); {
		case err != nil:
			return nil, fmt.Errorf("restore volume %s: %w", name, err)
		case i == 0 && !hasData: // a database would initialize itself, and become ready
			return &result{Err: "the backup is empty"}, nil
		}
	}
	t.announce("starting service " + own.GetServiceName())
	s := t.start(ctx)
	defer s.stop()
	outcome, err := s.judge(ctx, max(minRetryPeriod, time.Since(began)))
	if outcome.GetErr() != "" && len(empty) > 0 {
		outcome.Err += " (not in the backup, and therefore empty: " + strings.Join(empty, ", ") + ")"
	}
	return outcome, err
}

// announce ignores errors, because a broken stream also cancels the test's context.
func (t Test) announce(message string) { _ = t.Send(&nodepb.TestBackupResponse{Message: message}) }
