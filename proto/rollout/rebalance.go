package rollout

import (
	"fmt"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// IsRebalancing reports whether tasks of the service are being moved to less loaded nodes. It is also true while a
// single task is being restarted, because such a restart is stored as a rebalance.
func IsRebalancing(svc *clusterpb.Service) bool {
	return svc.GetRebalance() != nil && svc.GetRebalance().GetEndedAt() == nil
}

// CheckRebalance returns errdefs.ErrFailedPrecondition if a rebalance of the service cannot start
// now.
func CheckRebalance(svc *clusterpb.Service) error {
	reason := activeOperation(svc)
	if svc.GetSpec().GetReplicated() == nil {
		reason = "only tasks of a replicated service can move, not those of a global service or a job"
	}
	if reason == "" {
		return nil
	}
	return fmt.Errorf("cannot rebalance service %s: %s: %w", svc.GetSpec().GetName(), reason, errdefs.ErrFailedPrecondition)
}

// CheckRestart returns errdefs.ErrFailedPrecondition if a task cannot be restarted now. svc is its
// service, or nil.
func CheckRestart(svc *clusterpb.Service, t *clusterpb.Task) error {
	reason := activeOperation(svc)
	switch {
	case svc == nil || !lifecycle.Wanted(t):
		reason = "it has exited or is stopping"
	case t.GetRun() > 0:
		reason = `it belongs to a job; rerun the job with "muster service run"`
	case reason == "":
		return nil
	}
	return fmt.Errorf("cannot restart task %s: %s: %w", pod.ShortName(t), reason, errdefs.ErrFailedPrecondition)
}

// activeOperation describes the operation that is already replacing tasks of the service, or returns "".
func activeOperation(svc *clusterpb.Service) string {
	switch {
	case !IsOver(svc.GetUpdate().GetState()):
		return "its rollout must be completed or rolled back first"
	case !IsRebalancing(svc):
		return ""
	case svc.GetRebalance().GetRestart() != "":
		return "a task of the service is being restarted"
	}
	return "a rebalance is already in progress"
}
