package slot

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/internal/task/listening"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
)

// recentCrash is how long a task must stay up before an earlier crash of its slot no longer counts.
const recentCrash = 10 * time.Minute

// defects is a set of reasons to remove a slot. Each reason outweighs all earlier ones together.
type defects uint8

const (
	missingPort defects = 1 << iota
	doubtfulSpec
	crashed
	failedInRollout
	beingReplaced
	unreachable
	notListening
	notServing
)

// scaleDown picks the slots to remove so that "keep" slots remain. The slots with the worst defects go first. [surplus]
// chooses among slots with the same defects.
func scaleDown(svc *clusterpb.Service, slots []Slot, keep uint32, nodes Nodes) (gone []Slot) {
	excess := len(slots) - int(keep)
	if excess <= 0 {
		return nil
	}
	if hasDataPerSlot(svc.GetSpec().GetTask()) {
		// Operators retire the highest member of a database before they scale down. Any other slot still has its data.
		gone = slices.Clone(slots[keep:])
		slices.Reverse(gone)
		return gone
	}
	alike, dates := make(map[defects][]Slot), NewDates(svc, nodes)
	for _, s := range slots {
		d := defectsOf(svc, s, dates, nodes)
		alike[d] = append(alike[d], s)
	}
	for _, d := range slices.Backward(slices.Sorted(maps.Keys(alike))) {
		spared := max(0, len(alike[d])-(excess-len(gone)))
		gone = append(gone, surplus(alike[d], uint32(spared), nodes)...)
	}
	return gone
}

// hasDataPerSlot reports whether a mount's source depends on the slot's number.
func hasDataPerSlot(t *clusterpb.TaskSpec) bool {
	return slices.ContainsFunc(pod.Mounts(t), func(m *clusterpb.Mount) bool {
		source := m.GetBind().GetSource() + m.GetVolume().GetVolume().GetName() + m.GetVolume().GetSubpath()
		return strings.Contains(source, ".Task.Slot") || strings.Contains(source, ".Task.Ordinal")
	})
}

// outageOf returns the defect that keeps a slot from serving its clients now or soon, or 0.
func outageOf(s Slot, nodes Nodes) defects {
	t := servingForGood(s, nodes)
	servesForNow := func(t *clusterpb.Task) bool { return lifecycle.Serving(t) && Lost(t, nodes) == "" }
	switch {
	case t != nil:
	case slices.ContainsFunc(s.Tasks, servesForNow):
		return beingReplaced
	case s.Serving() != nil: // its node may return
		return unreachable
	default:
		return notServing
	}
	c := pod.MainStatus(t.GetStatus())
	wasOpen := func(port uint32) bool { return slices.Contains(c.GetListenedPorts(), port) }
	if len(listening.Silent(t)) > 0 || slices.ContainsFunc(c.GetSilentPorts(), wasOpen) {
		return notListening
	}
	return 0
}

// defectsOf judges a slot as of the service's last change, which is the scale-down. A plan and its preview therefore
// agree.
func defectsOf(svc *clusterpb.Service, s Slot, dates *Dates, nodes Nodes) defects {
	d := outageOf(s, nodes)
	if len(pod.MainStatus(s.Serving().GetStatus()).GetSilentPorts()) > 0 {
		d |= missingPort
	}
	state := svc.GetUpdate().GetState()
	if p := rollout.Progress(svc.GetUpdate(), s.Number); p.GetFailed() && !rollout.IsOver(state) {
		d |= failedInRollout
	}
	for _, t := range s.Wanted() {
		if (t.GetAttempt() > 0 || t.GetCrashedAt() != nil) && lifecycle.Uptime(t, svc.GetUpdatedAt().AsTime()) < recentCrash {
			d |= crashed
		}
		if isDoubtful(state, dates.OutOfDate(t)) {
			d |= doubtfulSpec
		}
	}
	return d
}

// isDoubtful reports whether a task has the new spec of a paused update, or the spec that a rollback replaces.
func isDoubtful(state rollout.State, outOfDate bool) bool {
	if rollout.IsRollback(state) {
		return outOfDate
	}
	return rollout.IsPaused(state) && !outOfDate
}
