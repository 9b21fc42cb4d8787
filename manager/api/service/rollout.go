package service

import (
	"context"
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/api/warning"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// ControlRollout pauses, resumes or promotes a rollout, restarts a service, or updates its images.
func (s *Server) ControlRollout(ctx context.Context, r *controlpb.ControlRolloutRequest) (*controlpb.ControlRolloutResponse, error) {
	var w written
	var err error
	switch r.GetAction() {
	case controlpb.ControlRolloutRequest_ACTION_RESTART:
		w, err = s.restart(ctx, r.GetService())
	case controlpb.ControlRolloutRequest_ACTION_UPDATE_IMAGES, controlpb.ControlRolloutRequest_ACTION_RETRY_IMAGES:
		return s.updateImages(ctx, r.GetService(), r.GetAction() == controlpb.ControlRolloutRequest_ACTION_RETRY_IMAGES)
	default:
		w, err = s.applyAction(ctx, r.GetService(), r.GetAction())
	}
	if err != nil {
		return nil, err
	}
	all := s.warnings(ctx, w)
	return &controlpb.ControlRolloutResponse{Service: w.service, Warnings: warning.Texts(all), WarningDetails: all}, nil
}

// restart replaces all tasks without changing the spec.
func (s *Server) restart(ctx context.Context, ref string) (written, error) {
	return s.edit(ctx, ref, 0, func(svc *clusterpb.Service, next *raftpb.PutService) error {
		next.Restarts = rollout.NextRestart(svc)
		return nil
	})
}

// applyAction changes the state of a rollout. It also pauses a service by stopping all its tasks (--to-zero),
// and resumes such a service.
func (s *Server) applyAction(ctx context.Context, ref string, action controlpb.ControlRolloutRequest_Action) (written, error) {
	return s.write(ctx, false, func(st *state.State) (*raftpb.Change, error) {
		svc, err := find(st, ref, 0)
		if err != nil {
			return nil, err
		}
		switch {
		case action == controlpb.ControlRolloutRequest_ACTION_PAUSE_TO_ZERO:
			return state.PauseService(svc, true), nil
		case action == controlpb.ControlRolloutRequest_ACTION_RESUME && svc.GetPausedToZero():
			return state.PauseService(svc, false), nil
		case action == controlpb.ControlRolloutRequest_ACTION_IGNORE_GUARDS:
			return ignoreGuards(st, svc, time.Now())
		case action == controlpb.ControlRolloutRequest_ACTION_IGNORE_ORDER:
			return ignoreOrder(svc)
		case action == controlpb.ControlRolloutRequest_ACTION_PAUSE && spec.IsJob(svc.GetSpec()):
			return nil, fmt.Errorf("job %s has no rollout to pause; --to-zero stops its tasks and its schedule: %w", svc.GetSpec().GetName(), errdefs.ErrFailedPrecondition)
		}
		status, err := statusAfterAction(svc, action, time.Now())
		if err != nil {
			return nil, fmt.Errorf("service %s: %w", svc.GetSpec().GetName(), err)
		}
		if action == controlpb.ControlRolloutRequest_ACTION_RESUME {
			monitorAgain(st, svc, status)
		}
		return state.SetUpdateStatus(svc, format.Strip(st.Cluster(), status)), nil
	})
}

// monitorAgain keeps a failed slot in a resumed rollout if its new task is serving. The task may only be between two
// crashes, and the updater would otherwise consider the slot up to date and never monitor it.
func monitorAgain(st *state.State, svc *clusterpb.Service, resumed *clusterpb.UpdateStatus) {
	serving := make(map[uint32]bool)
	for t := range st.TasksOf(svc.GetId()) {
		if lifecycle.Serving(t) && t.GetSpecVersion() == svc.GetSpecVersion() {
			serving[t.GetSlot()] = true
		}
	}
	for _, e := range svc.GetUpdate().GetProgress() {
		if e.GetFailed() && serving[e.GetSlot()] {
			resumed.Progress = append(resumed.Progress, &clusterpb.SlotUpdate{Slot: e.GetSlot(), NodeId: e.GetNodeId(), StartedAt: resumed.GetResumedAt()})
		}
	}
	rollout.Sort(resumed)
}

func statusAfterAction(svc *clusterpb.Service, action controlpb.ControlRolloutRequest_Action, now time.Time) (*clusterpb.UpdateStatus, error) {
	switch action {
	case controlpb.ControlRolloutRequest_ACTION_PAUSE:
		return rollout.Pause(svc)
	case controlpb.ControlRolloutRequest_ACTION_RESUME:
		return rollout.Resume(svc, now)
	case controlpb.ControlRolloutRequest_ACTION_PROMOTE:
		return rollout.Promote(svc)
	default:
		return nil, fmt.Errorf("rollout action %s: %w", action, errdefs.ErrInvalidArgument)
	}
}
