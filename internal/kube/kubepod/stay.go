package kubepod

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// DefaultStay is how long a pod without a matching toleration remains on a down node.
const DefaultStay = 300 * time.Second

// minStay paces the replacement of pods that tolerate a taint for 0 s, which may be scheduled to the tainted node again.
const minStay = time.Second

const (
	taintUnreachable   = "node.kubernetes.io/unreachable"
	taintUnschedulable = "node.kubernetes.io/unschedulable"
	taintOutOfService  = "node.kubernetes.io/out-of-service"
)

// Expiry returns when a pod's time on its node n ends, and why. The reason is "" if there is no limit. Expiry ignores
// the taints that the pod does not tolerate at all.
func Expiry(svc *clusterpb.Service, t *clusterpb.Task, n *clusterpb.Node) (at time.Time, reason string) {
	spec := t.GetSpec()
	if IsBare(svc) || t.GetSpecVersion() == svc.GetSpecVersion() {
		spec = svc.GetSpec().GetTask() // the limits can change while the task runs
	}
	arrived := cmp.Or(t.GetAssignedAt(), t.GetCreatedAt())
	apply := func(since *timestamppb.Timestamp, limit *durationpb.Duration, cause string) {
		if since.AsTime().Before(arrived.AsTime()) {
			since = arrived
		}
		if end := since.AsTime().Add(limit.AsDuration()); limit != nil && (reason == "" || end.Before(at)) {
			at, reason = end, cause
		}
	}
	if spec.GetActiveDeadline().AsDuration() > 0 {
		apply(arrived, spec.GetActiveDeadline(), DeadlineExceeded)
	}
	for _, taint := range constraint.Taints(n) {
		// A taint from before state format 4 has no time. Its pods stay, as they did then.
		if since := n.GetTaintedAt()[taint.Key]; since != nil {
			apply(since, stayFor(spec, taint).GetLimit(), Tainted+taint.String())
		}
	}
	if earliest := arrived.AsTime().Add(minStay); reason != "" && at.Before(earliest) {
		at = earliest
	}
	if lifecycle.Down(n) && t.GetSlotNodeId() == "" {
		stay := stayFor(spec, constraint.Taint{Key: taintUnreachable, Effect: constraint.NoExecute})
		apply(n.GetStatus().GetSince(), cmp.Or(stay, &clusterpb.Stay{Limit: durationpb.New(DefaultStay)}).GetLimit(), NodeDown)
	}
	return at, reason
}

// stayFor returns the first stay that matches a taint, or nil.
func stayFor(spec *clusterpb.TaskSpec, taint constraint.Taint) *clusterpb.Stay {
	for _, stay := range spec.GetPlacement().GetStays() {
		if toleration, err := constraint.ParseToleration(stay.GetToleration()); err == nil && tolerates(taint, toleration) {
			return stay
		}
	}
	return nil
}

func tolerates(taint constraint.Taint, list ...constraint.Toleration) bool {
	return len(constraint.Repelling([]constraint.Taint{taint}, list)) == 0
}

// Admits reports whether a node's availability allows a new task. A cordoned node admits the pods that tolerate the
// cordon, and those that are bound to the node, such as a DaemonSet's.
func Admits(n *clusterpb.Node, spec *clusterpb.TaskSpec, bound bool) bool {
	if n.GetSpec().GetAvailability() != clusterpb.NodeSpec_AVAILABILITY_PAUSE || !pod.IsKubernetes(spec) {
		return lifecycle.Active(n)
	}
	return bound || tolerates(constraint.Taint{Key: taintUnschedulable, Effect: constraint.NoSchedule}, constraint.Tolerations(spec.GetPlacement())...)
}

// MaxGrace is the longest grace period that the deletion of a pod can request.
const MaxGrace = 24 * time.Hour
