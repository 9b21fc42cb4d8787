package task

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/api/lookup"
	"github.com/muster/muster/manager/api/once"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// StopTask requests that a task stop. The replica reconciler then refills the task's slot. If the task has already
// ended, StopTask deletes it.
func (s *Server) StopTask(ctx context.Context, r *controlpb.StopTaskRequest) (*controlpb.StopTaskResponse, error) {
	_, err := once.Write[string]{Answer: once.ID, Decide: func(st *state.State) (*raftpb.Change, error) {
		t, err := lookup.Task(st, r.GetTask())
		switch {
		case err != nil:
			return nil, err
		case !lifecycle.Ended(t.GetStatus().GetState()):
			return state.SetDesired(t.GetId(), lifecycle.Shutdown, lifecycle.StoppedByUser), nil
		case isResultOfOpenRun(st, t):
			return nil, fmt.Errorf("task %s records a result of a job that is still running: delete it after the run has ended: %w",
				pod.ShortName(t), errdefs.ErrFailedPrecondition)
		}
		return state.DeleteTask(t.GetId()), nil
	}}.Do(ctx, s.Store)
	if err != nil {
		return nil, err
	}
	return &controlpb.StopTaskResponse{}, nil
}

// isResultOfOpenRun reports whether deleting an ended task would make its slot run again.
func isResultOfOpenRun(st *state.State, t *clusterpb.Task) bool {
	svc, _ := st.Service(t.GetServiceId())
	if !job.IsOpen(svc) || t.GetRun() != job.Current(svc.GetJob()).GetNumber() {
		return false
	}
	for other := range st.TasksOf(svc.GetId()) {
		if other.GetPredecessor() == t.GetId() {
			return t.GetStatus().GetState() == lifecycle.Complete
		}
	}
	return true
}
