package slot

import (
	"slices"

	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/internal/task/pacing"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// TemplateFor returns the template for a replacement of the newest task of s. Use it for every
// replacement that the rollout does not create itself.
//
// Only the rollout introduces the new spec, at its own pace. A slot keeps its current or last spec
// until the rollout reaches it, and also while the rollout has only a canary there. (Swarm uses the
// service's current spec here.) During a rollback, a slot with no serving task gets the rollback's
// target spec, which is known to work.
func TemplateFor(svc *clusterpb.Service, s Slot) Template {
	if kubepod.RolloutSkips(svc.GetSpec(), s.Number) {
		return templateForSkipped(svc, s)
	}
	if hasKeptOldSpec(svc, s) {
		return lastGoodTemplate(svc)
	}
	state := svc.GetUpdate().GetState()
	if rollout.IsOver(state) || rollout.HasBegun(svc, s.Number) && !rollout.IsAtCanaries(svc) {
		return Current(svc)
	}
	own := s.WithoutCanaries()
	// Use the serving task's spec, because the slot's newest task may belong to an abandoned rollout.
	if serving := own.Serving(); serving != nil {
		return templateOf(svc, serving)
	}
	if rollout.IsRollback(state) && rollout.TakesSlots(state) {
		return Current(svc)
	}
	for _, old := range own.Tasks {
		if old.GetSpecVersion() != svc.GetSpecVersion() {
			return templateOf(svc, old)
		}
	}
	return lastGoodTemplate(svc)
}

// hasKeptOldSpec reports whether a halted update has failed a slot before it replaced the slot's old task. Either no
// task of the new spec has been allowed to start, or the old task ran beside them and the update has not stopped it.
func hasKeptOldSpec(svc *clusterpb.Service, s Slot) bool {
	if !pacing.IsHaltedAt(svc.GetUpdate(), s.Number) {
		return false
	}
	isNew := func(t *clusterpb.Task) bool { return t.GetSpecVersion() == svc.GetSpecVersion() }
	wasStarted := func(t *clusterpb.Task) bool {
		return isNew(t) && (!t.GetHold() || len(t.GetStatus().GetContainers()) > 0 || t.GetRunningAt() != nil)
	}
	began := rollout.Progress(svc.GetUpdate(), s.Number).GetStartedAt().AsTime()
	wasKept := func(t *clusterpb.Task) bool {
		return !isNew(t) && (lifecycle.Wanted(t) || t.GetDesiredAt().AsTime().After(began) && t.GetDesiredReason() != kubepod.OutOfDate)
	}
	return !slices.ContainsFunc(s.Tasks, wasStarted) || slices.ContainsFunc(s.Tasks, wasKept)
}

// TemplateForNew returns the template for the first task of a new slot, given the existing slots. During a rollout,
// the template has the last known-good spec, which is also the spec that a rollback restores. There are two exceptions,
// which apply only if the rollout has no prerequisites and is not held (see [rollout.IsHeld]). First, a service
// without slots gets the new spec, because the rollout has nothing to replace. Second, an ordered service gets the new
// spec, because its rollout would begin with the new slots anyway.
func TemplateForNew(svc *clusterpb.Service, slots []Slot) Template {
	if svc.GetSpec().GetUpdate().GetOnDelete() {
		return Current(svc)
	}
	state := svc.GetUpdate().GetState()
	mayStart := !rollout.IsHeld(svc) && svc.GetPrerequisites() == nil
	if rollout.IsOver(state) || rollout.IsRollback(state) || (len(slots) == 0 || spec.IsOrdered(svc.GetSpec())) && mayStart {
		return Current(svc)
	}
	return lastGoodTemplate(svc)
}

// shareOfNewSpec returns how many of the slots that are added to a Deployment get the current spec regardless of
// [TemplateForNew]. As in Kubernetes, scaling during a rollout preserves the ratio of new to old pods.
func shareOfNewSpec(svc *clusterpb.Service, slots []Slot, added int) int {
	if !pod.IsKubernetes(svc.GetSpec().GetTask()) || spec.IsJob(svc.GetSpec()) || rollout.IsHeld(svc) {
		return 0
	}
	var updated, total int
	for _, s := range slots {
		for _, t := range s.Wanted() {
			total++
			if t.GetSpecVersion() == svc.GetSpecVersion() {
				updated++
			}
		}
	}
	return added * updated / max(total, 1)
}

// templateForSkipped returns the template for a slot that rollouts skip, which may have no tasks. A pod keeps its spec
// until it is deleted. The next pod gets the current spec or, within the partition, the last fully rolled out spec.
func templateForSkipped(svc *clusterpb.Service, s Slot) Template {
	switch {
	case len(s.Tasks) > 0 && !kubepod.Gone(s.Newest()):
		return templateOf(svc, s.Newest())
	case svc.GetSpec().GetUpdate().GetOnDelete() || rollout.IsOver(svc.GetUpdate().GetState()):
		return Current(svc)
	}
	return lastGoodTemplate(svc)
}

// templateOf returns the template from which the task was created. For an unassigned task that was created while its
// service was blocked, it returns the template of the current spec instead.
func templateOf(svc *clusterpb.Service, t *clusterpb.Task) Template {
	next := Current(svc)
	if t.GetSpecVersion() == svc.GetSpecVersion() || t.GetBlocked() && t.GetNodeId() == "" {
		return next
	}
	next.Blocked = false
	next.Spec, next.SpecVersion = t.GetSpec(), t.GetSpecVersion()
	next.Images, next.Files, next.Restarts, next.Ports = t.GetImages(), t.GetFiles(), t.GetRestarts(), t.GetPorts()
	next.ServiceLabels = t.GetServiceLabels()
	return next
}

// lastGoodTemplate returns the template of the last fully rolled out spec. If no earlier spec can run, it returns the
// template of the current spec.
func lastGoodTemplate(svc *clusterpb.Service) Template {
	next := Current(svc)
	r := rollout.Retreat(svc)
	if r == nil || r.GetSpec().GetBlocked() != "" {
		return next
	}
	next.Blocked = false
	next.Spec, next.SpecVersion = r.GetSpec().GetTask(), r.GetSpecVersion()
	next.Images, next.Files, next.Restarts, next.Ports = r.GetImages(), r.GetFiles(), r.GetRestarts(), rollout.Ports(r)
	next.ServiceLabels = nil
	if next.needsLabels() {
		next.ServiceLabels = r.GetSpec().GetLabels()
	}
	return next
}
