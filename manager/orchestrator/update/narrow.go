package update

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/task/pacing"
	"github.com/muster/muster/manager/internal/slotcache"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// Slots with the same mark are interchangeable in a plan, so one batch of them represents the others.
const (
	// queued slots serve an outdated task, and wait for their turn.
	queued = slotcache.Idle + 1 + iota
	// passed slots are done, and hold back no other slot.
	passed
	// passedUnchecked slots are like passed slots, but their task has only opened a port. That limits the pace.
	passedUnchecked
)

// narrow removes the marks of the slots that represent the others. It returns the service without the progress of the
// slots that are still marked. A plan of that service and the unmarked slots equals a plan of all slots, because a
// status change contains only the slots that differ. ok is false if the next step needs all slots: it counts them,
// starts all of them or the canaries, may complete the rollout, or replaces the whole status.
func narrow(svc *clusterpb.Service, slots *slotcache.Slots) (narrowed *clusterpb.Service, ok bool) {
	u, batch := svc.GetUpdate(), spec.Parallelism(rollout.Config(svc))
	hasQueue := false
	for _, mark := range []slotcache.Mark{queued, passed, passedUnchecked} {
		left := batch
		for number := range slots.With(mark, spec.IsOrdered(svc.GetSpec())) {
			if left == 0 {
				break
			}
			left--
			slots.Set(number, slotcache.None)
			hasQueue = hasQueue || mark == queued
		}
	}
	isMidway := hasQueue && u.GetSlots() > 0 && !rollout.IsAtCanaries(svc)
	if !isMidway && !rollout.IsOver(u.GetState()) || u.GetVersion() == 0 && len(u.GetProgress()) > 0 {
		return svc, false
	}
	var progress []*clusterpb.SlotUpdate
	for _, e := range u.GetProgress() {
		if !slots.Marked(e.GetSlot()) {
			progress = append(progress, e)
		}
	}
	return pacing.WithProgress(svc, progress), true
}

// markOf returns the mark of a slot that has just been planned.
func (p *planner) markOf(s slot.Slot) slotcache.Mark {
	wanted, e := s.Wanted(), rollout.Progress(p.svc.GetUpdate(), s.Number)
	if len(wanted) != 1 || e.GetFailed() || !proto.Equal(e, rollout.Progress(p.status, s.Number)) {
		return slotcache.None
	}
	t, over := wanted[0], rollout.IsOver(p.svc.GetUpdate().GetState())
	if !p.works(t) || t.GetCanary() || slot.Lost(t, p.nodes.Node) != "" {
		return slotcache.None
	}
	isNew := func(t *clusterpb.Task) bool { return t.GetSpecVersion() == p.svc.GetSpecVersion() }
	hasFailed := func(t *clusterpb.Task) bool { return isNew(t) && pacing.HasFailed(t) }
	untouched, outdated := e == nil && !slices.ContainsFunc(s.Tasks, isNew), p.dates.OutOfDate(t)
	switch holdsBack := max(p.cfg.GetDelay().AsDuration(), pacing.VerdictWait(p.status.GetTraffic())); {
	case !outdated && (over || untouched):
		return slotcache.Idle
	case !over && untouched && !p.isBroken(t):
		return queued
	case outdated, e.GetDoneAt() == nil, slices.ContainsFunc(s.Tasks, hasFailed):
		return slotcache.None
	case latest(e.GetDoneAt().AsTime(), e.GetRunningAt().AsTime()).Add(holdsBack).After(p.now):
		return slotcache.None
	case isNew(t) && pacing.OnlyListens(t):
		return passedUnchecked
	}
	return passed
}
