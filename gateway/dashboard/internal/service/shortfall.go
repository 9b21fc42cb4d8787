package service

import (
	"fmt"
	"slices"
	"time"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/finding/probation"
	"github.com/muster/muster/internal/task/order"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/dependency"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// readSkew allows for the time between the read of a service and the read of its tasks, and for the creation of tasks.
const readSkew = 2 * time.Second

// isShort reports whether a service lacks running replicas for a reason other than a rollout or a pause. It is always
// false for a job.
func isShort(v *controlpb.ServiceView) bool {
	svc := v.GetService()
	return v.GetRunning() < v.GetDesired() && !spec.IsJob(svc.GetSpec()) && !svc.GetPausedToZero() && rollout.IsOver(svc.GetUpdate().GetState())
}

// shortfallStatus refines the status of a service for which isShort is true. Replicas that are starting for the first
// time need no attention. A replica that is not restarted stays down until a user acts.
func shortfallStatus(v *controlpb.ServiceView, tasks []*clusterpb.Task, now time.Time) ui.Status {
	svc, expected := v.GetService(), int(v.GetRunning())
	filled, abandoned := make(map[uint32]bool), make(map[uint32]bool)
	for _, t := range tasks {
		if lifecycle.Wanted(t) {
			filled[t.GetSlot()] = true
		}
		if isStarting(svc, t, now) {
			expected++
		}
	}
	for _, t := range tasks {
		if lifecycle.GivenUp(t) && !filled[t.GetSlot()] {
			abandoned[t.GetSlot()] = true
		}
	}
	status, empty := StatusOf(v), max(0, int(v.GetDesired())-len(filled))
	completed := countCompleted(tasks)
	if completed >= int(v.GetDesired()) {
		return ui.Status{Text: "completed", Tone: ui.Idle}
	}
	if idle := countIdle(tasks, now); idle > 0 && idle+completed >= int(v.GetDesired()-v.GetRunning()) {
		return ui.Status{Text: "waiting for the next run", Tone: ui.Idle}
	}
	if completed >= int(v.GetDesired()-v.GetRunning()) {
		return ui.Status{Text: fmt.Sprintf("running, %d completed", completed), Tone: ui.Good}
	}
	if n := min(len(abandoned), empty); n > 0 {
		return ui.Status{Text: fmt.Sprintf("%s, %d not restarted", status.Text, n), Tone: ui.Bad}
	}
	if now.Sub(svc.GetUpdatedAt().AsTime()) < readSkew {
		expected += empty
	}
	if expected >= int(v.GetDesired()) {
		return ui.Status{Text: "starting", Tone: ui.Busy}
	}
	return status
}

// countIdle returns the number of replicas that wait for their restart delay after a clean run.
func countIdle(tasks []*clusterpb.Task, now time.Time) (n int) {
	for _, t := range tasks {
		if probation.AwaitsNextRun(t, probation.Among(tasks), now) {
			n++
		}
	}
	return n
}

// countCompleted returns the number of replicas whose last task has exited with status 0 and is not restarted.
func countCompleted(tasks []*clusterpb.Task) (n int) {
	seen := make(map[string]bool)
	for _, t := range slices.SortedFunc(slices.Values(tasks), lifecycle.NewestFirst) {
		if !seen[pod.Slot(t)] && lifecycle.GivenUp(t) && t.GetStatus().GetState() == lifecycle.Complete {
			n++
		}
		seen[pod.Slot(t)] = true
	}
	return n
}

// isStarting reports whether a task is the first of its slot, and is on its way to running within the progress
// deadline. A running task counts only for readSkew, and a pending task only if it is waiting for a dependency.
func isStarting(svc *clusterpb.Service, t *clusterpb.Task, now time.Time) bool {
	if !lifecycle.Wanted(t) || t.GetPredecessor() != "" || now.Sub(t.GetCreatedAt().AsTime()) > spec.ProgressDeadline(rollout.Config(svc)) {
		return false
	}
	switch status := t.GetStatus(); status.GetState() {
	case lifecycle.Running:
		return now.Sub(t.GetRunningAt().AsTime()) < readSkew
	case lifecycle.Pending:
		// Only the error text shows that a task is waiting for a dependency. If the dependency cannot be met, the text
		// also has the reason, so it does not match.
		awaitsPrerequisite := slices.ContainsFunc(svc.GetPrerequisites().GetServices(), func(name string) bool {
			return status.GetErr() == order.WaitingText(name, true) || status.GetErr() == order.WaitingText(name, false)
		})
		return awaitsPrerequisite || slices.ContainsFunc(svc.GetSpec().GetDependsOn(), func(d *clusterpb.Dependency) bool {
			return status.GetErr() == dependency.WaitingText(d)
		})
	default:
		return true
	}
}
