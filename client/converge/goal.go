package converge

import (
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// Goal is the state that a command waits for.
type Goal struct {
	// Version is the service's version after the command's call. Older views, which a lagging manager
	// may send, are ignored.
	Version uint64
	// Rollout is the version of the rollout status after the call. Older views are likewise ignored.
	Rollout uint64
	// Before is the service before the call. The tracker uses it to ignore a rollout that had already ended before the
	// call. Before is nil if the service is new, or if the call acted on the rollout itself.
	Before *clusterpb.Service
	// Rollback is set if the user requested a rollback, so a completed rollback is success.
	Rollback bool
	// Run is the number of the run to wait for, if the service is a job; 0 is none.
	Run uint64
	// Service is the service as the call returned it. If it is set, the wait ends when another change supersedes the
	// request, and a paused rollout of the requested spec is a failure even if it predates the call.
	Service *clusterpb.Service
	// AnyTasks is set if the request is not about the tasks' spec, such as a change of labels. Tasks of any spec then
	// meet the goal.
	AnyTasks bool
	// Replicas is set if the call requested the replica count of Service.
	Replicas bool
}

// After returns the goal for a command whose call returned svc. For a job, the goal includes the job's current run.
func After(svc *clusterpb.Service) Goal {
	return Goal{Version: svc.GetVersion(), Rollout: svc.GetUpdate().GetVersion(), Run: job.Current(svc.GetJob()).GetNumber(), Service: svc}
}

// requestsTasks reports whether only tasks with the spec of g.Service meet the goal.
func (g Goal) requestsTasks() bool { return g.Service != nil && !g.AnyTasks }

// isSuperseded reports whether a later change has made the goal unreachable. The rollback of a requested update does
// not count: the wait follows it to its end. The result of a job is that of its run.
func (g Goal) isSuperseded(svc *clusterpb.Service) bool {
	switch {
	case g.Service == nil || g.Run != 0 || svc.GetVersion() < g.Version:
		return false
	case svc.GetPausedToZero() != g.Service.GetPausedToZero():
		return true
	case spec.IsJob(svc.GetSpec()), g.requestsTasks() && !g.Rollback && rollout.IsRollback(svc.GetUpdate().GetState()):
		return false
	case g.Replicas && spec.Replicas(svc.GetSpec()) != spec.Replicas(g.Service.GetSpec()):
		return true
	}
	return g.requestsTasks() && !deploys(svc, g.Service)
}

// deploys reports whether svc still rolls out the tasks that were requested. That includes a later restart or secret rotation.
func deploys(svc, requested *clusterpb.Service) bool {
	return svc.GetSpecVersion() == requested.GetSpecVersion() ||
		svc.GetRestarts() >= requested.GetRestarts() && spec.SamePorts(svc.GetPorts(), requested.GetPorts()) && hasFiles(svc, requested) &&
			spec.SameTask(svc.GetSpec().GetTask(), requested.GetSpec().GetTask(), svc.GetImages(), requested.GetImages())
}

// hasFiles reports whether svc has the requested revisions of its secrets and configs, or later ones.
func hasFiles(svc, requested *clusterpb.Service) bool {
	return slices.EqualFunc(svc.GetFiles(), requested.GetFiles(), func(have, want *clusterpb.ResolvedFile) bool {
		return have.GetFileId() == want.GetFileId() && have.GetRevision() >= want.GetRevision()
	})
}

// predatedBy reports whether the rollout in svc had already stopped before the command started, and is not
// the command's own. A paused or waiting rollout is the command's own if the command requested its spec.
func (g Goal) predatedBy(svc *clusterpb.Service) bool {
	before, u := g.Before.GetUpdate(), svc.GetUpdate()
	isHalted := rollout.IsPaused(before.GetState()) || awaitsOthers(svc)
	stopped := rollout.IsOver(before.GetState()) || isHalted && !g.requestsTasks()
	return g.Before != nil && stopped && before.GetState() == u.GetState() && before.GetStartedAt().AsTime().Equal(u.GetStartedAt().AsTime())
}

// awaitsOthers reports whether a rollout cannot start another slot until other services are ready.
func awaitsOthers(svc *clusterpb.Service) bool {
	u := svc.GetUpdate()
	isBlocked := u.GetBlocked() != "" && len(u.GetProgress()) == 0
	return rollout.TakesSlots(u.GetState()) && (isBlocked || svc.GetPrerequisites() != nil)
}

// acceptsAnyTask reports whether tasks count regardless of their spec. That is the case if the command left the spec
// unchanged and the last rollout had already stopped, unless that rollout left slots without the requested spec.
func (g Goal) acceptsAnyTask(svc *clusterpb.Service) bool {
	return g.predatedBy(svc) && svc.GetSpecVersion() == g.Before.GetSpecVersion() &&
		(!g.requestsTasks() || rollout.Failed(svc.GetUpdate()) == 0)
}
