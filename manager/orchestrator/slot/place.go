package slot

import (
	"cmp"

	"github.com/muster/muster/internal/kube/kubepod"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// Nodes looks a node up by its ID.
type Nodes func(id string) (*clusterpb.Node, bool)

// Lost returns why the task's node can no longer run it: the node is down or removed. It returns "" if the node can
// still run the task, or if the task has no node yet. The text omits the node's name, because listings show that name
// next to the text.
func Lost(t *clusterpb.Task, nodes Nodes) string {
	if t.GetNodeId() == "" {
		return ""
	}
	n, ok := nodes(t.GetNodeId())
	switch {
	case !ok:
		return "its node was removed"
	case lifecycle.Down(n):
		return kubepod.NodeDown
	}
	return ""
}

// Drained returns why the task has to leave a working node: the node is draining or shutting down.
// It returns "" if the task may stay.
func Drained(t *clusterpb.Task, nodes Nodes) string {
	if t.GetNodeId() == "" {
		return ""
	}
	n, _ := nodes(t.GetNodeId())
	return Emptied(n)
}

// Emptied returns why all tasks have to leave the node, or "" if they may stay.
func Emptied(n *clusterpb.Node) string {
	switch {
	case n.GetDescription().GetStopping():
		return kubepod.NodeStopping
	case n.GetSpec().GetAvailability() == clusterpb.NodeSpec_AVAILABILITY_DRAIN:
		return "its node is being drained"
	}
	return ""
}

// Expelled returns why the task has to leave a working node: the node has an evicting taint that
// the service does not tolerate. During a rollout, a toleration in the task's own spec also counts.
// It returns "" if the task may stay.
func Expelled(t *clusterpb.Task, svc *clusterpb.Service, nodes Nodes) string {
	n, ok := nodes(t.GetNodeId())
	if !ok || len(n.GetSpec().GetTaints()) == 0 {
		return ""
	}
	expelled := evictingTaints(n, svc.GetSpec().GetTask().GetPlacement())
	if len(expelled) > 0 && !rollout.IsOver(svc.GetUpdate().GetState()) {
		expelled = evictingTaints(n, t.GetSpec().GetPlacement())
	}
	if len(expelled) == 0 {
		return ""
	}
	return kubepod.Tainted + expelled[0].String()
}

// Misplaced returns why the task has to leave a node whose labels or role have changed, or "" if it may stay. The
// result is also "" in three other cases. First, a paused node keeps its tasks. Second, for a global service, Differ
// removes the entire slot instead. Third, if a task violates only the new constraints of a rollout, it waits for its
// turn in that rollout. As in Kubernetes, node selectors do not move a running task.
func Misplaced(t *clusterpb.Task, svc *clusterpb.Service, nodes Nodes) string {
	n, ok := nodes(t.GetNodeId())
	if !ok || !lifecycle.Active(n) || t.GetSlotNodeId() != "" || meetsConstraints(svc.GetSpec().GetTask().GetPlacement(), svc.GetImages(), n) {
		return ""
	}
	if !rollout.IsOver(svc.GetUpdate().GetState()) && meetsConstraints(t.GetSpec().GetPlacement(), t.GetImages(), n) {
		return ""
	}
	return "its node no longer meets its constraints"
}

// evictingTaints returns the node's taints that evict tasks with placement p.
func evictingTaints(n *clusterpb.Node, p *clusterpb.Placement) []constraint.Taint {
	return constraint.Expelling(constraint.Taints(n), constraint.Tolerations(p))
}

// Overlaps reports whether a replacement may start on another node while the old task still runs. A
// drain moves tasks start-first, unless the service explicitly specifies stop-first or binds host ports. A job's tasks
// never overlap, because the same work must not run twice concurrently. See also [HandsOver].
func Overlaps(svc *clusterpb.Service) bool { return allowsOverlap(svc) && !HandsOver(svc) }

// HandsOver reports whether the service's storage or slot order is the only reason that keeps an old and a new task
// from overlapping. That is the case if the service is ordered or has a single writer, and did not request
// start-first. A task that has to leave its node then runs until its replacement is assigned, and stops before the
// replacement starts.
func HandsOver(svc *clusterpb.Service) bool {
	requested := svc.GetSpec().GetUpdate().GetOrder() == clusterpb.UpdateConfig_ORDER_START_FIRST
	return allowsOverlap(svc) && !requested && (spec.IsOrdered(svc.GetSpec()) || len(spec.SingleWriterStorage(svc.GetSpec())) > 0)
}

// StandsBy reports whether t is a replacement for the task "old" that is still held, and the old task has not been
// requested to stop yet.
func StandsBy(t, old *clusterpb.Task) bool {
	isHeld := t.GetHold() && t.GetDesired() < lifecycle.Running
	return isHeld && t.GetPredecessor() == old.GetId() && lifecycle.Wanted(t) && lifecycle.Wanted(old) && old.GetNodeId() != ""
}

func allowsOverlap(svc *clusterpb.Service) bool {
	order := svc.GetSpec().GetUpdate().GetOrder()
	return !spec.IsJob(svc.GetSpec()) && order != clusterpb.UpdateConfig_ORDER_STOP_FIRST && !HostPorts(svc.GetPorts())
}

// Stopping reports whether the task's node is shutting down, so that the task stops with or without
// a replacement.
func Stopping(t *clusterpb.Task, nodes Nodes) bool {
	n, ok := nodes(t.GetNodeId())
	return ok && n.GetDescription().GetStopping()
}

// Unplaceable reports whether no node can currently run the task.
func Unplaceable(t *clusterpb.Task) bool {
	return t.GetStatus().GetState() == lifecycle.Pending && t.GetNodeId() == "" && t.GetStatus().GetErr() != ""
}

// Stopped reports whether the task can no longer be running: it exited, was never assigned, or its
// node is down or removed.
func Stopped(t *clusterpb.Task, nodes Nodes) bool {
	return lifecycle.Ended(t.GetStatus().GetState()) || t.GetNodeId() == "" || Lost(t, nodes) != ""
}

// MayFollow reports whether the held task t may start. The "old" argument is the predecessor that t waits for. If
// both tasks are on the same node, the predecessor must have exited. It is not enough that the node is down, because
// the node may return with its containers still running.
func MayFollow(t, old *clusterpb.Task, nodes Nodes) bool {
	if n, _ := nodes(old.GetNodeId()); StandsBy(t, old) || kubepod.HoldsIdentity(old, n) {
		return false
	}
	if at := cmp.Or(t.GetNodeId(), t.GetSlotNodeId()); at != "" && at == old.GetNodeId() {
		if _, ok := nodes(at); ok {
			return lifecycle.Ended(old.GetStatus().GetState())
		}
	}
	return Stopped(old, nodes)
}

// Fits reports whether the node meets the constraints and node selectors, and all images support its platform.
// Constraints that do not parse are never met.
func Fits(p *clusterpb.Placement, images []*clusterpb.ResolvedImage, n *clusterpb.Node) bool {
	return meetsConstraints(p, images, n) && constraint.Selected(p, n)
}

// meetsConstraints is like Fits, but ignores the node selectors.
func meetsConstraints(p *clusterpb.Placement, images []*clusterpb.ResolvedImage, n *clusterpb.Node) bool {
	list, err := constraint.ParseAll(p.GetConstraints())
	return err == nil && constraint.MatchAll(list, n) && RunsOn(images, n)
}

// RunsOn reports whether all images support the node's platform.
func RunsOn(images []*clusterpb.ResolvedImage, n *clusterpb.Node) bool {
	for _, i := range images {
		if !matchesPlatform(i.GetPlatforms(), n) {
			return false
		}
	}
	return true
}

// matchesPlatform reports whether the node matches one of the platforms. An empty list matches any node.
func matchesPlatform(platforms []*clusterpb.Platform, n *clusterpb.Node) bool {
	if len(platforms) == 0 {
		return true
	}
	have := n.GetDescription().GetPlatform()
	for _, want := range platforms {
		osFits := want.GetOs() == "" || want.GetOs() == have.GetOs()
		archFits := want.GetArchitecture() == "" || constraint.SameArchitecture(want.GetArchitecture(), have.GetArchitecture())
		if osFits && archFits {
			return true
		}
	}
	return false
}
