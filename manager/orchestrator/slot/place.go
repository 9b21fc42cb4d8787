package slot

import (
	"cmp"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// Nodes looks a node up by its ID.
type Nodes func(id string) (*clusterpb.Node, bool)

// Lost tells why the task's node can no longer run it: it is down or gone. ""
// when it can, or when the task has no node yet. The node is not named: whoever
// reads it sees the task's node beside it.
func Lost(t *clusterpb.Task, nodes Nodes) string {
	if t.GetNodeId() == "" {
		return ""
	}
	n, ok := nodes(t.GetNodeId())
	switch {
	case !ok:
		return "its node was removed"
	case lifecycle.Down(n):
		return "its node is down"
	}
	return ""
}

// Drained tells why the task has to leave a node that works: it is being
// drained, or shuts down. "" when it may stay.
func Drained(t *clusterpb.Task, nodes Nodes) string {
	if t.GetNodeId() == "" {
		return ""
	}
	n, _ := nodes(t.GetNodeId())
	return Emptied(n)
}

// Emptied tells why all tasks have to leave the node. "" when they may stay.
func Emptied(n *clusterpb.Node) string {
	switch {
	case n.GetDescription().GetStopping():
		return "its node shuts down"
	case n.GetSpec().GetAvailability() == clusterpb.NodeSpec_AVAILABILITY_DRAIN:
		return "its node is being drained"
	}
	return ""
}

// Expelled tells why the task has to leave a node that works: the node has a taint
// for those that run there, and the service does not tolerate it. While a rollout is
// under way, the task's own spec may. "" when it may stay.
func Expelled(t *clusterpb.Task, svc *clusterpb.Service, nodes Nodes) string {
	n, ok := nodes(t.GetNodeId())
	if !ok || len(n.GetSpec().GetTaints()) == 0 {
		return ""
	}
	expelled := expelling(n, svc.GetSpec().GetTask().GetPlacement())
	if len(expelled) > 0 && !rollout.IsOver(svc.GetUpdate().GetState()) {
		expelled = expelling(n, t.GetSpec().GetPlacement())
	}
	if len(expelled) == 0 {
		return ""
	}
	return "its node has the taint " + expelled[0].String()
}

// Misplaced tells why the task has to leave a node whose labels or role have changed,
// or "" when it may stay. A paused node keeps its tasks, and the slot of a global
// service goes as a whole (Differ). A task that breaks only constraints which a
// rollout is bringing waits for its turn in that.
func Misplaced(t *clusterpb.Task, svc *clusterpb.Service, nodes Nodes) string {
	n, ok := nodes(t.GetNodeId())
	if !ok || !lifecycle.Active(n) || t.GetSlotNodeId() != "" || Fits(svc.GetSpec().GetTask().GetPlacement(), svc.GetImages(), n) {
		return ""
	}
	if !rollout.IsOver(svc.GetUpdate().GetState()) && Fits(t.GetSpec().GetPlacement(), t.GetImages(), n) {
		return ""
	}
	return "its node no longer meets its constraints"
}

// expelling returns the taints of the node that send tasks away which are placed so.
func expelling(n *clusterpb.Node, p *clusterpb.Placement) []constraint.Taint {
	return constraint.Expelling(constraint.Taints(n), constraint.Tolerations(p))
}

// Overlaps reports whether a task may be started beside the one it is to
// replace on another node. Draining moves start-first unless the service says
// stop-first in so many words or binds ports of the nodes. What a job does is not
// to be done twice at a time. See also [HandsOver].
func Overlaps(svc *clusterpb.Service) bool { return allowsOverlap(svc) && !HandsOver(svc) }

// HandsOver reports whether only the service's storage rules out an overlap: it has a single
// writer and did not request start-first. A task that has to leave its node then runs until
// its replacement is assigned, and stops before that starts.
func HandsOver(svc *clusterpb.Service) bool {
	requested := svc.GetSpec().GetUpdate().GetOrder() == clusterpb.UpdateConfig_ORDER_START_FIRST
	return allowsOverlap(svc) && !requested && len(spec.SingleWriterStorage(svc.GetSpec())) > 0
}

// StandsBy reports whether t is a held replacement of old, which has not been asked to stop.
func StandsBy(t, old *clusterpb.Task) bool {
	return t.GetHold() && t.GetPredecessor() == old.GetId() && lifecycle.Wanted(t) && lifecycle.Wanted(old) && old.GetNodeId() != ""
}

func allowsOverlap(svc *clusterpb.Service) bool {
	order := svc.GetSpec().GetUpdate().GetOrder()
	return !spec.IsJob(svc.GetSpec()) && order != clusterpb.UpdateConfig_ORDER_STOP_FIRST && !HostPorts(svc.GetPorts())
}

// Stopping reports whether the task's node shuts down, so that the task ends
// whether there is another one or not.
func Stopping(t *clusterpb.Task, nodes Nodes) bool {
	n, ok := nodes(t.GetNodeId())
	return ok && n.GetDescription().GetStopping()
}

// Unplaceable reports whether no node may run the task, as things are.
func Unplaceable(t *clusterpb.Task) bool {
	return t.GetStatus().GetState() == lifecycle.Pending && t.GetNodeId() == "" && t.GetStatus().GetErr() != ""
}

// Stopped reports whether nothing of the task can be running any more: it
// ended, never got to a node, or its node is down or gone.
func Stopped(t *clusterpb.Task, nodes Nodes) bool {
	return lifecycle.Ended(t.GetStatus().GetState()) || t.GetNodeId() == "" || Lost(t, nodes) != ""
}

// MayFollow reports whether t, which waits for old, may start. On one node that
// takes the end of old: a node that was down may come back with what it ran.
func MayFollow(t, old *clusterpb.Task, nodes Nodes) bool {
	if StandsBy(t, old) {
		return false
	}
	if at := cmp.Or(t.GetNodeId(), t.GetSlotNodeId()); at != "" && at == old.GetNodeId() {
		if _, ok := nodes(at); ok {
			return lifecycle.Ended(old.GetStatus().GetState())
		}
	}
	return Stopped(old, nodes)
}

// Fits reports whether the node meets the constraints and all images exist for
// it. Constraints that do not parse are never met.
func Fits(p *clusterpb.Placement, images []*clusterpb.ResolvedImage, n *clusterpb.Node) bool {
	list, err := constraint.ParseAll(p.GetConstraints())
	return err == nil && constraint.MatchAll(list, n) && RunsOn(images, n)
}

// RunsOn reports whether all images exist for the node.
func RunsOn(images []*clusterpb.ResolvedImage, n *clusterpb.Node) bool {
	for _, i := range images {
		if !oneOf(i.GetPlatforms(), n) {
			return false
		}
	}
	return true
}

// oneOf reports whether the node is one of the platforms; none means any.
func oneOf(platforms []*clusterpb.Platform, n *clusterpb.Node) bool {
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
