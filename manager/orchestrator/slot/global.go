package slot

import (
	"slices"

	"github.com/muster/muster/internal/kube/kubepod"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/device"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/resource"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// differByNode implements Differ for a global service, which runs on each node that suits its spec. A node that
// accepts no tasks gets no new slot. Such a node keeps its existing slot, because the node may become available
// again.
//
// During a rollout, nodes that suit only the previous spec keep their slots, because the new spec
// is unproven and may be rolled back.
func differByNode(svc *clusterpb.Service, slots []Slot, nodes Cluster) (gone []Slot, missing []New) {
	now := Current(svc)
	final := rollout.IsOver(svc.GetUpdate().GetState()) || svc.GetSpec().GetUpdate().GetOnDelete()
	has := make(map[string]bool, len(slots))
	for _, s := range slots {
		has[s.Node] = true
		if n, ok := nodes.Node(s.Node); !ok || !now.Suits(n) && (final || !s.suits(n)) {
			gone = append(gone, s)
		}
	}
	var added []Slot
	var suited []*clusterpb.Node
	for n := range nodes.Nodes() {
		if !has[n.GetId()] && lifecycle.Well(n) && !Rests(svc, n) && now.Suits(n) {
			added, suited = append(added, Slot{Number: n.GetIndex(), Node: n.GetId()}), append(suited, n)
		}
	}
	if len(added) == 0 {
		return gone, nil
	}
	next := TemplateForNew(svc, slots)
	for i, s := range added {
		switch {
		case next.Suits(suited[i]):
			missing = append(missing, New{s, next})
		case !rollout.IsHeld(svc):
			// The node suits only the new spec, so the slot starts with that spec.
			missing = append(missing, New{s, now})
		}
	}
	return gone, missing
}

// suits reports whether the node suits the spec of at least one of the slot's tasks. Only tasks that should run count.
func (s Slot) suits(n *clusterpb.Node) bool {
	return slices.ContainsFunc(s.Wanted(), func(t *clusterpb.Task) bool {
		return Template{Spec: t.GetSpec(), Images: t.GetImages()}.Suits(n)
	})
}

// Suits reports whether the node could run a task of the template if the node had no other tasks. That is the case if
// the node meets the placement rules, has the task's devices and has no taint that would evict the task, and if its
// total resources cover the task's reservations.
func (t Template) Suits(n *clusterpb.Node) bool {
	have, want := n.GetDescription().GetResources(), pod.Reservations(t.Spec)
	large := have == nil || want.GetNanoCpus() <= have.GetNanoCpus() && want.GetMemoryBytes() <= have.GetMemoryBytes()
	return large && len(resource.NewStock(have.GetGeneric()).Lacks(want.GetGeneric())) == 0 &&
		len(device.Missing(t.Spec, n)) == 0 && len(evictingTaints(n, t.Spec.GetPlacement())) == 0 && Fits(t.Spec.GetPlacement(), t.Images, n)
}

// Rests reports whether the node is temporarily unavailable to the service, so that none of the service's tasks should
// be started or replaced there. That is the case if the node is down, paused, draining, shutting down, or has a taint
// that the service does not tolerate. A DaemonSet tolerates a paused node.
func Rests(svc *clusterpb.Service, n *clusterpb.Node) bool {
	repelling := constraint.Repelling(constraint.Taints(n), constraint.Tolerations(svc.GetSpec().GetTask().GetPlacement()))
	return lifecycle.Down(n) || !kubepod.Admits(n, svc.GetSpec().GetTask(), true) || Emptied(n) != "" || len(repelling) > 0
}

// Within returns the slots that a rollout can change now. It omits the slots of nodes that take no
// tasks (see [Rests]) or do not suit the spec, because a new task there would only wait.
func Within(svc *clusterpb.Service, slots []Slot, nodes Nodes) []Slot {
	// Omit the slots above the replica count. In an ordered service, they may still be waiting for their turn to stop.
	if spec.IsOrdered(svc.GetSpec()) {
		return slices.DeleteFunc(slices.Clone(slots), func(s Slot) bool { return s.Number > spec.Replicas(svc.GetSpec()) })
	}
	if kubepod.IsBare(svc) { // a Pod that has ended never runs again
		return slices.DeleteFunc(slices.Clone(slots), func(s Slot) bool { return len(s.Wanted()) == 0 })
	}
	if !spec.IsGlobal(svc.GetSpec()) {
		return slots
	}
	now := Current(svc)
	return slices.DeleteFunc(slices.Clone(slots), func(s Slot) bool {
		n, ok := nodes(s.Node)
		return !ok || Rests(svc, n) || !now.Suits(n)
	})
}
