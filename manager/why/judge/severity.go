package judge

import (
	"slices"
	"time"

	causes "github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/finding/probation"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/schedule"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// runGrace is how long the work of a scheduled job may be late before that is an error.
const runGrace = time.Hour

// isHarmless reports whether a task's lasting fault is only a warning, because nothing shows that users are affected.
func (l *serviceLister) isHarmless(f taskDiagnosis) bool {
	status := f.witness.GetStatus()
	process := pod.StatusAt(status, culprit(f.witness))
	if f.cause == whypb.Cause_CAUSE_NOT_READY { // the standby of a database is never ready
		awaitsCheck := !failing(process.GetReadiness()) && !l.lasted(lastProgress(f.task), startupGrace)
		return status.GetPaused() || awaitsCheck || l.serves()
	}
	isLoop := f.cause == whypb.Cause_CAUSE_CRASH_LOOP || f.cause == whypb.Cause_CAUSE_EXITS_AT_ONCE
	hasFailedForGood := lifecycle.GivenUp(f.task) && process.GetExitCode() != 0
	hasDependencies := len(l.service.GetSpec().GetDependsOn()) > 0
	mayBeDatabase := len(pod.Main(f.task.GetSpec()).GetMounts()) > 0 && !hasDependencies // with a health check, its ports are unknown
	loop := probation.Loop{
		Process: process, Lifetime: lifetime(f.witness), Age: l.now.Sub(l.service.GetCreatedAt().AsTime()),
		IsPublished: l.hasClients(), Listens: len(process.GetListenedPorts()) > 0 || mayBeDatabase,
		// A pod cannot declare them, and a stack file for Swarm need not.
		HasDependencies: hasDependencies || pod.IsKubernetes(f.task.GetSpec()) || l.hasNeighbors(),
	}
	return isLoop && !hasFailedForGood && loop.Excuse() != ""
}

// hasNeighbors reports whether the service is in a stack with other services.
func (l *serviceLister) hasNeighbors() bool {
	name := stack.Of(l.service.GetSpec())
	return name != "" && len(state.StackServices(l.state, name)) > 1
}

// hasClients reports whether the service has a published port or a route.
func (l *serviceLister) hasClients() bool { return len(l.service.GetPorts()) > 0 || l.isPublished() }

// isIdleAgent reports whether a global service only waits for a node that meets its constraints.
func (l *serviceLister) isIdleAgent(f taskDiagnosis) bool {
	return f.cause == whypb.Cause_CAUSE_NO_NODE_FITS && spec.IsGlobal(l.service.GetSpec()) && !l.hasClients()
}

// ratedRun is like failedRun, but returns a warning while the schedule may still make up for the run.
func (l *serviceLister) ratedRun() *clusterpb.Finding {
	f, policy := l.failedRun(), l.service.GetSpec().GetJob()
	times, err := schedule.Parse(policy.GetSchedule(), policy.GetTimeZone())
	if f == nil || err != nil { // an error means that it has no schedule
		return f
	}
	lost := 0
	for _, run := range slices.Backward(l.service.GetJob().GetRuns()) {
		if run.GetState() == job.Completed {
			break
		}
		if run.GetState() == job.Failed {
			lost++
		}
	}
	since := f.GetStartedAt().AsTime()
	mayCatchUp := lost <= 1 && max(times.Next(since).Sub(since), l.now.Sub(since)) < runGrace
	restartsByDesign := policy.GetOverlap() == clusterpb.JobPolicy_OVERLAP_REPLACE && causes.CauseOf(f.GetCode()) == whypb.Cause_CAUSE_RUN_TOO_LONG
	return causes.Rate(f, causes.Expected.If(mayCatchUp || restartsByDesign))
}
