package update

import (
	"slices"

	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/manager/orchestrator/restart"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// outdated returns the slot's wanted tasks that are out of date. A task is wanted if it should run now or later.
func (p *planner) outdated(s slot.Slot) (out []*clusterpb.Task) {
	for _, t := range s.Wanted() {
		if p.dates.OutOfDate(t) {
			out = append(out, t)
		}
	}
	return out
}

// upToDateTask returns the slot's wanted, up-to-date task, or nil. If there are two, it prefers the one that is
// serving. A task on a down node does not count as serving, so that task's pending replacement (its standby) is
// preferred.
func (p *planner) upToDateTask(s slot.Slot) (found *clusterpb.Task) {
	for _, t := range s.Wanted() {
		if !p.dates.OutOfDate(t) && (found == nil || lifecycle.Serving(t) && slot.Lost(t, p.nodes.Node) == "") {
			found = t
		}
	}
	return found
}

// dirty reports whether the slot is out of date. That is the case if it has an outdated wanted task, or
// if its last task is outdated and will not be restarted.
func (p *planner) dirty(s slot.Slot) bool {
	if len(s.Wanted()) == 0 {
		own := s.WithoutCanaries()
		return p.givenUp(s) && p.dates.OutOfDate(own.Newest())
	}
	return len(p.outdated(s)) > 0
}

// skips reports whether the rollout leaves the slot alone, for example because of a partition.
func (p *planner) skips(s slot.Slot) bool { return kubepod.RolloutSkips(p.svc.GetSpec(), s.Number) }

// awaitsUser reports whether a skipped slot keeps the rollout from completing. Completion would make the new spec the
// last fully rolled out spec, which the slots within a partition get.
func (p *planner) awaitsUser(s slot.Slot) bool {
	return p.skips(s) && (p.dirty(s) || s.Node == "" && s.Serving() == nil)
}

// givenUp reports whether the slot's last task will not be restarted. Canaries are ignored, because they
// only run alongside the slot's regular task.
func (p *planner) givenUp(s slot.Slot) bool {
	s = s.WithoutCanaries()
	return len(s.Tasks) > 0 && lifecycle.EndedByItself(s.Newest().GetStatus().GetState()) && !restart.Decide(slot.TemplateFor(p.svc, s), s).Again
}

// unproven reports whether the slot got the new spec outside of the rollout and is not serving. This happens in two
// cases. The first is a new slot of a service that had no slots. The second is a slot whose failure the user accepted.
// It does not matter whether the restart policy restarts that slot's task. The rollout monitors an unproven slot like
// the slots that it started itself.
func (p *planner) unproven(s slot.Slot) bool {
	t := p.upToDateTask(s)
	if own := s.WithoutCanaries(); t == nil && len(s.Wanted()) == 0 && p.givenUp(s) {
		t = own.Newest()
	}
	return t != nil && t.GetSpecVersion() == p.svc.GetSpecVersion() && !lifecycle.Serving(t)
}

// waiting returns the slots that the rollout has yet to start. Broken slots come
// first, because updating them costs nothing. Unschedulable slots are the last choice for canaries, because a canary
// that cannot run proves nothing. In an ordered service, the highest slots come first within each of these classes.
func (p *planner) waiting() (out []slot.Slot) {
	var serving, unplaced []slot.Slot
	for _, s := range p.slots {
		switch {
		case rollout.Progress(p.status, s.Number) != nil || !p.dirty(s) && !p.unproven(s):
		case slices.ContainsFunc(withoutLost(s.Tasks, p.nodes.Node), func(t *clusterpb.Task) bool { return !p.isBroken(t) }):
			serving = append(serving, s)
		case slices.ContainsFunc(s.Wanted(), slot.Unplaceable) && p.inCanaryPhase():
			unplaced = append(unplaced, s)
		default:
			out = append(out, s)
		}
	}
	if spec.IsOrdered(p.svc.GetSpec()) {
		slices.Reverse(out)
		slices.Reverse(serving)
	}
	return slices.Concat(out, serving, unplaced)
}

// inCanaryPhase reports whether the rollout is in its canary phase.
func (p *planner) inCanaryPhase() bool { return rollout.IsAtCanaries(p.next()) }

// blueGreen reports whether the canaries cover all slots that the rollout changes.
func (p *planner) blueGreen() bool { return rollout.IsBlueGreen(p.next()) }

// next returns the service as it will be after this step. It sets only the fields that rollout and pacing read.
func (p *planner) next() *clusterpb.Service {
	return &clusterpb.Service{Spec: p.svc.GetSpec(), SpecVersion: p.svc.GetSpecVersion(), Images: p.svc.GetImages(), Update: p.status}
}

// hasCanaries reports whether any wanted task is an unpromoted canary.
func (p *planner) hasCanaries() bool {
	return slices.ContainsFunc(p.slots, func(s slot.Slot) bool {
		return slices.ContainsFunc(s.Wanted(), func(t *clusterpb.Task) bool {
			return t.GetCanary() && t.GetSpecVersion() == p.svc.GetSpecVersion()
		})
	})
}
