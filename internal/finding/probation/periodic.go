package probation

import (
	"slices"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

// HasSchedule reports whether the restart delay of a task is so long that it serves as a schedule.
func HasSchedule(t *clusterpb.Task) bool {
	return spec.RestartDelay(t.GetSpec().GetRestart()) >= periodicDelay
}

// MayRunPeriodically reports whether a task may exit and wait for its next run without harm. A server's clients would
// wait too, a job has its own runs, and Kubernetes backs off after any exit.
func MayRunPeriodically(t *clusterpb.Task) bool {
	hasListened := len(t.GetListenedPorts())+len(pod.MainStatus(t.GetStatus()).GetListenedPorts()) > 0
	return len(t.GetPorts()) == 0 && !hasListened && t.GetRun() == 0 && !pod.IsKubernetes(t.GetSpec())
}

// IsCleanRun reports whether the latest exit of a task is the regular end of a periodic run.
func IsCleanRun(t *clusterpb.Task) bool { return MayRunPeriodically(t) && ExitedByDesign(t) }

// AwaitsNextRun reports whether a task waits for its restart delay after a clean run. lookup finds a task in the history.
func AwaitsNextRun(t *clusterpb.Task, lookup func(id string) (*clusterpb.Task, bool), now time.Time) bool {
	if !lifecycle.Wanted(t) || !MayRunPeriodically(t) {
		return false
	}
	if slices.ContainsFunc(t.GetStatus().GetContainers(), pod.AwaitsRestart) {
		return pod.AwaitsRestart(pod.MainStatus(t.GetStatus())) && IsCleanRun(t)
	}
	if t.GetStatus().GetState() > lifecycle.Ready || !t.GetStartAfter().AsTime().After(now) {
		return false
	}
	if before, ok := lookup(t.GetPredecessor()); ok {
		return before.GetSpecVersion() == t.GetSpecVersion() && IsCleanRun(before)
	}
	return t.GetAttempt() == 0 && t.GetRestarted() > 0 // a failure would have counted as an attempt
}

// Among returns a lookup function for a list of tasks.
func Among(tasks []*clusterpb.Task) func(id string) (*clusterpb.Task, bool) {
	return func(id string) (*clusterpb.Task, bool) {
		if i := slices.IndexFunc(tasks, func(t *clusterpb.Task) bool { return t.GetId() == id }); i >= 0 {
			return tasks[i], true
		}
		return nil, false
	}
}
