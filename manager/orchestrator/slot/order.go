package slot

import (
	"slices"

	"github.com/muster/muster/internal/kube/kubepod"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
)

// differInOrder implements Differ for a service whose slots are numbered without gaps.
func differInOrder(svc *clusterpb.Service, slots []Slot) (gone []Slot, missing []New) {
	replicas := spec.Replicas(svc.GetSpec())
	taken := make(map[uint32]bool, len(slots))
	for _, s := range slots {
		if taken[s.Number] = true; s.Number > replicas {
			gone = append(gone, s)
		}
	}
	if len(slots)-len(gone) == int(replicas) {
		return gone, nil
	}
	next := TemplateForNew(svc, slots)
	for n := uint32(1); n <= replicas; n++ {
		switch s := (Slot{Number: n}); {
		case taken[n]:
		case kubepod.RolloutSkips(svc.GetSpec(), n):
			missing = append(missing, New{s, templateForSkipped(svc, s)})
		default:
			missing = append(missing, New{s, next})
		}
	}
	return gone, missing
}

// Due returns the part of Differ's result that may be applied now. A sequential service gets its lowest missing slot
// once all lower slots serve. The service loses its highest surplus slot once all higher slots have stopped and all
// remaining slots serve. The "tasks" argument lists all tasks of the service.
func Due(svc *clusterpb.Service, tasks []*clusterpb.Task, gone []Slot, missing []New, nodes Nodes) ([]Slot, []New) {
	if svc.GetSpec().GetSlotOrder() != clusterpb.ServiceSpec_SLOT_ORDER_SEQUENTIAL {
		return gone, missing
	}
	serving := make(map[uint32]bool)
	for _, t := range tasks {
		if lifecycle.Serving(t) && Lost(t, nodes) == "" {
			serving[t.GetSlot()] = true
		}
	}
	firstUnready := uint32(1)
	for serving[firstUnready] {
		firstUnready++
	}
	if len(missing) > 0 && firstUnready < missing[0].Number {
		missing = nil
	}
	missing = missing[:min(1, len(missing))]
	if len(gone) == 0 || firstUnready <= spec.Replicas(svc.GetSpec()) || !mayRemove(gone, serving) {
		return nil, missing
	}
	gone = gone[len(gone)-1:]
	if slices.ContainsFunc(tasks, func(t *clusterpb.Task) bool { return t.GetSlot() > gone[0].Number && !Stopped(t, nodes) }) {
		return nil, missing
	}
	return gone, missing
}

// mayRemove reports whether the last surplus slot may go. As in a StatefulSet, an unready slot waits for lower unready
// slots. A surplus slot without a task does not count, because it is not refilled.
func mayRemove(gone []Slot, serving map[uint32]bool) bool {
	unready := func(s Slot) bool { return len(s.Wanted()) > 0 && !serving[s.Number] }
	last := len(gone) - 1
	return !unready(gone[last]) || !slices.ContainsFunc(gone[:last], unready)
}
