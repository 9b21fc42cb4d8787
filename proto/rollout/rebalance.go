package rollout

import (
	"fmt"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// IsRebalancing reports whether tasks of the service are being moved to less loaded nodes.
func IsRebalancing(svc *clusterpb.Service) bool {
	return svc.GetRebalance() != nil && svc.GetRebalance().GetEndedAt() == nil
}

// CheckRebalance tells why no rebalance of the service can begin now. An error is
// errdefs.ErrFailedPrecondition.
func CheckRebalance(svc *clusterpb.Service) error {
	var why string
	switch {
	case svc.GetSpec().GetReplicated() == nil:
		why = "only tasks of a replicated service can move, not those of a global service or a job"
	case !IsOver(svc.GetUpdate().GetState()):
		why = "its rollout must be completed or rolled back first"
	case IsRebalancing(svc):
		why = "a rebalance is under way already"
	default:
		return nil
	}
	return fmt.Errorf("cannot rebalance service %s: %s: %w", svc.GetSpec().GetName(), why, errdefs.ErrFailedPrecondition)
}
