package update

import (
	"slices"
	"strings"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
)

// priorObstacle returns the scheduler's pending reason if the slot was already unschedulable before the
// rollout, and "" otherwise. The slot's new task stores this reason as its DesiredReason, because the
// old task may be pruned at any time.
//
// The result is "" if an earlier, unfinished rollout made the slot unschedulable. Otherwise each further attempt with
// a spec that fits nowhere would stop one more serving task.
func priorObstacle(svc *clusterpb.Service, s slot.Slot, nodes slot.Nodes) string {
	old := withoutLost(s.WithoutCanaries().Wanted(), nodes)
	if len(old) != 1 || !slot.Unplaceable(old[0]) {
		return ""
	}
	if t := old[0]; stillUnplaced(t) || !rollout.FellShort(svc, t.GetSpecVersion()) {
		return t.GetStatus().GetErr()
	}
	return ""
}

// withoutLost drops the tasks of down and removed nodes. Such a task can keep the desired state RUNNING until its
// replacement serves, but it gets connections only as a last resort.
func withoutLost(tasks []*clusterpb.Task, nodes slot.Nodes) []*clusterpb.Task {
	return slices.DeleteFunc(slices.Clone(tasks), func(t *clusterpb.Task) bool { return slot.Lost(t, nodes) != "" })
}

// stillUnplaced reports whether t is unschedulable only for reasons that applied to its slot before the
// rollout.
func stillUnplaced(t *clusterpb.Task) bool {
	if !slot.Unplaceable(t) || t.GetDesiredReason() == "" {
		return false
	}
	before := causes(t.GetDesiredReason())
	return !slices.ContainsFunc(causes(t.GetStatus().GetErr()), func(c string) bool { return !slices.Contains(before, c) })
}

// numbersInReason matches the node counts and amounts in a reason, which can change while the cause stays
// the same.
var numbersInReason = lazyregexp.New(`\b[0-9][0-9.]*( nodes?\b|[A-Za-z]*)`)

// causes splits a scheduler reason into its parts, without their numbers.
func causes(reason string) []string {
	parts := strings.FieldsFunc(numbersInReason().ReplaceAllString(reason, ""), func(r rune) bool { return strings.ContainsRune("();", r) })
	for i, part := range parts {
		parts[i] = strings.TrimSpace(part)
	}
	return parts
}

// withoutUnhealthy drops a global service's slots on unhealthy nodes (state UNWELL), unless the rollout has already
// started those slots. An unhealthy node keeps its task but would not accept the replacement.
func withoutUnhealthy(slots []slot.Slot, u *clusterpb.UpdateStatus, nodes slot.Nodes) []slot.Slot {
	return slices.DeleteFunc(slices.Clone(slots), func(s slot.Slot) bool {
		n, _ := nodes(s.Node)
		return lifecycle.Connected(n) && !lifecycle.Well(n) && rollout.Progress(u, s.Number) == nil
	})
}
