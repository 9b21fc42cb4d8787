package task

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/kube/kubepod"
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
	if grace := r.GetGrace().AsDuration(); grace < 0 || grace > kubepod.MaxGrace {
		return nil, fmt.Errorf("grace period %s: use 0s to %gh: %w", grace, kubepod.MaxGrace.Hours(), errdefs.ErrInvalidArgument)
	}
	_, err := once.Write[string]{Answer: once.ID, Decide: func(st *state.State) (*raftpb.Change, error) {
		t, err := lookup.Task(st, r.GetTask())
		switch {
		case err != nil:
			return nil, err
		case !lifecycle.Ended(t.GetStatus().GetState()):
			return stop(st, t, r), nil
		case isBarePod(st, t):
			return nil, fmt.Errorf("task %s records the result of a Pod: delete the Pod instead: %w", pod.ShortName(t), errdefs.ErrFailedPrecondition)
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

// stop returns the change that stops a task that has not ended.
func stop(st *state.State, t *clusterpb.Task, r *controlpb.StopTaskRequest) *raftpb.Change {
	if n, _ := st.Node(t.GetNodeId()); r.GetForce() && lifecycle.Down(n) { // if the node returns, it stops its orphaned tasks
		status := proto.CloneOf(t.GetStatus())
		status.State, status.Message, status.Err = lifecycle.Orphaned, "", "deleted by force while its node was down"
		return state.ObserveTask(t.GetId(), status)
	}
	reason := lifecycle.StoppedByUser
	if r.GetEviction() {
		reason = kubepod.EvictedByUser
	}
	change := state.SetDesired(t.GetId(), lifecycle.Shutdown, reason)
	change.GetSetDesired().StopGrace = r.GetGrace()
	return change
}

func isBarePod(st *state.State, t *clusterpb.Task) bool {
	svc, _ := st.Service(t.GetServiceId())
	return kubepod.IsBare(svc)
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
