package converge

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/muster/muster/internal/finding/probation"
	"github.com/muster/muster/internal/task/guard"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// RouteLimit is how long to wait for the nodes to route to the current tasks. It equals the time for which a stopping
// task waits for the nodes to update their routes.
const RouteLimit = 5 * time.Second

// Tracker evaluates successive views of a service.
type Tracker struct {
	goal Goal

	// running holds the IDs and restart counts of the tasks in the last view, if every slot was running. since is when
	// that set of tasks was first seen.
	running string
	since   time.Time
	// unrouted is when the tracker started to wait for the nodes to update their routes. That wait is the last
	// step.
	unrouted time.Time
	// silentSince is when the tracker started to wait for a first listener.
	silentSince time.Time
	// crashedAt is the time of the last crash in the first view, or nil before that view.
	crashedAt *time.Time
}

// NewTracker returns a tracker with no history.
func NewTracker(goal Goal) *Tracker { return &Tracker{goal: goal} }

// Look evaluates a view. The tracker keeps only timing state between calls, such as how long the tasks have been
// running. The "now" argument provides the clock.
func (t *Tracker) Look(v *controlpb.FollowServiceResponse, now time.Time) Report {
	svc := v.GetService()
	if svc == nil {
		return Report{Verdict: Removed}
	}
	if t.goal.isSuperseded(svc) {
		return Report{Verdict: Superseded, Idle: true}
	}
	if svc.GetPausedToZero() && t.goal.Run == 0 {
		return evaluatePaused(t.goal, v)
	}
	if spec.IsJob(svc.GetSpec()) {
		return evaluateJob(t.goal, v, now)
	}
	tasks := discountDownNodes(v)
	r := t.describe(v, tasks, now)
	done, gaveUp, ids := 0, false, []string(nil)
	hasRun := r.Desired > 0
	for _, s := range r.Slots {
		if s.Canary {
			continue
		}
		if s.Deferred || r.Global && s.Before && !s.Done && rollout.IsOver(r.Phase) {
			done++ // do not wait: the slot is updated later, when it gets a node or its node returns
		}
		if s.Done {
			done++
			hasRun = hasRun && s.awaitsNextRun
			ids = append(ids, fmt.Sprintf("%s/%d", s.TaskID, s.Restarts))
			gaveUp = gaveUp || s.State > lifecycle.Running
		}
		switch {
		case s.Done && s.State == lifecycle.Running:
			r.Running++
		case s.Before:
			r.Before++
		}
	}
	r.Headway = rolloutProgress(svc, r)
	if svc.GetVersion() < t.goal.Version || svc.GetUpdate().GetVersion() < t.goal.Rollout {
		return r
	}
	r.Verdict, r.Again = t.evaluate(svc, done == r.Desired, gaveUp, strings.Join(ids, " "), now)
	if hasRun && r.Again > 0 { // the clean runs have ended, so there is nothing to monitor
		r.Verdict, r.Again = Converged, 0
	}
	if crashed := t.sawNewCrash(svc, tasks); r.Earlier && done < r.Desired {
		r.Verdict = t.evaluateLeftovers(svc, r, r.Desired-done, crashed)
	}
	r = t.awaitListener(r, svc, tasks, now)
	return t.awaitRouting(r, v.GetRouted(), now)
}

// describe returns the report of a view without its counts and its verdict.
func (t *Tracker) describe(v *controlpb.FollowServiceResponse, tasks []*clusterpb.Task, now time.Time) Report {
	svc := v.GetService()
	u := svc.GetUpdate()
	r := Report{
		Desired: int(svc.GetSpec().GetReplicated().GetReplicas()),
		Global:  svc.GetSpec().GetGlobal() != nil,
		Phase:   u.GetState(),
		Message: u.GetMessage(),
		Earlier: t.goal.predatedBy(svc),
		Failure: failure(svc, tasks, now),
	}
	if t.goal.acceptsAnyTask(svc) {
		r.Slots = slots(svc, withoutSpares(tasks), func(*clusterpb.Task) bool { return true }, now)
	} else {
		r.Slots = slots(svc, tasks, current(svc), now)
	}
	if r.Global {
		// Also count the slots on nodes that have a task but should no longer run this service.
		r.Desired = max(int(v.GetDesired()), len(r.Slots))
	}
	if !r.Earlier {
		r.Traffic = u.GetTraffic()
	}
	if u.GetBakeEndsAt() != nil && rollout.TakesSlots(r.Phase) {
		r.BakeEndsAt = u.GetBakeEndsAt().AsTime()
	}
	return r
}

// awaitRouting delays a verdict until all nodes route to the tasks, for at most RouteLimit.
func (t *Tracker) awaitRouting(r Report, routed bool, now time.Time) Report {
	if r.Verdict == Waiting || routed {
		t.unrouted = time.Time{}
		return r
	}
	if t.unrouted.IsZero() {
		t.unrouted = now
	}
	if left := RouteLimit - now.Sub(t.unrouted); left > 0 {
		r.Verdict, r.Again = Waiting, left
	}
	r.Unrouted = r.Verdict != Waiting
	return r
}

// evaluate returns the verdict. full is set if no slot needs more waiting.
func (t *Tracker) evaluate(svc *clusterpb.Service, full, gaveUp bool, ids string, now time.Time) (Verdict, time.Duration) {
	var state rollout.State // the zero value means no rollout
	if !t.goal.predatedBy(svc) {
		state = svc.GetUpdate().GetState()
	}
	switch {
	case rollout.TakesSlots(state):
		return Waiting, 0
	case rollout.AwaitsPromotion(state):
		// Automatic promotion applies only if the service has at least one replica.
		automatic := svc.GetSpec().GetUpdate().GetPromote() == clusterpb.UpdateConfig_PROMOTE_AUTO && svc.GetSpec().GetReplicated().GetReplicas() > 0
		if svc.GetUpdate().GetPromoted() || automatic {
			return Waiting, 0
		}
		return Canary, 0
	case rollout.IsPaused(state):
		return Paused, 0
	case rollout.IsRollback(state) && !t.goal.Rollback:
		return RolledBack, 0
	case !rollout.HasNone(state) && rollout.Failed(svc.GetUpdate()) > 0:
		return Flawed, 0 // the rollout counted failed slots, even if their tasks are running now
	case !rollout.HasNone(state) && guard.HasMoreErrors(svc):
		return Flawed, 0 // no guard stops a rollback
	}
	if !full {
		t.running, t.since = "", time.Time{}
		return Waiting, 0
	}
	if gaveUp {
		return Ended, 0
	}
	if !rollout.HasNone(state) {
		return Converged, 0 // the cluster has watched the tasks for the monitor period
	}
	if t.since.IsZero() || t.running != ids {
		t.running, t.since = ids, now
	}
	if left := spec.Monitor(svc.GetSpec().GetUpdate()) - now.Sub(t.since); left > 0 {
		return Waiting, left
	}
	return Converged, 0
}

// current returns a predicate for tasks that run the desired spec.
func current(svc *clusterpb.Service) func(*clusterpb.Task) bool {
	return func(task *clusterpb.Task) bool {
		if task.GetSpecVersion() == svc.GetSpecVersion() {
			return true
		}
		same := spec.SameButPlacement
		if mayMove(svc.GetUpdate(), task) {
			same = spec.SameTask
		}
		return task.GetRestarts() == svc.GetRestarts() && spec.SamePorts(task.GetPorts(), svc.GetPorts()) && file.Same(task.GetFiles(), svc.GetFiles()) &&
			same(task.GetSpec(), svc.GetSpec().GetTask(), task.GetImages(), svc.GetImages())
	}
}

// mayMove reports whether the rollout may still replace a task whose spec differs only in placement. It keeps such a task
// if the node is still eligible. A view has no nodes, so that is known only once the rollout has started all its slots.
func mayMove(u *clusterpb.UpdateStatus, task *clusterpb.Task) bool {
	allStarted := u.GetSlots() > 0 && len(u.GetProgress()) >= int(u.GetSlots())
	return !rollout.IsOver(u.GetState()) && (!allStarted || rollout.Progress(u, task.GetSlot()) != nil)
}

// rolloutProgress measures the progress within a rollout phase.
func rolloutProgress(svc *clusterpb.Service, r Report) int {
	n := r.Running
	for _, s := range svc.GetUpdate().GetProgress() {
		if s.GetRunningAt() != nil {
			n++
		}
		if s.GetDoneAt() != nil {
			n++
		}
	}
	return n
}

// failure finds the task that explains a stalled rollout: the last failure that the rollout
// counted, or else the last task that failed.
func failure(svc *clusterpb.Service, tasks []*clusterpb.Task, now time.Time) (f Failure) {
	var at time.Time
	for _, s := range svc.GetUpdate().GetProgress() {
		done := s.GetDoneAt().AsTime()
		if s.GetFailed() && (s.GetErr() != "" || f.TaskID == "") && !done.Before(at) {
			at = done
			f = Failure{TaskID: s.GetTaskId(), Slot: strconv.FormatUint(uint64(s.GetSlot()), 10), Err: s.GetErr()}
			if s.GetNodeId() != "" {
				f.Slot = id.Short(s.GetNodeId())
			}
		}
	}
	if f.TaskID != "" {
		i := slices.IndexFunc(tasks, func(t *clusterpb.Task) bool { return t.GetId() == f.TaskID })
		if i >= 0 {
			f.NodeID = tasks[i].GetNodeId()
		}
		return f
	}
	var last *clusterpb.Task
	for _, t := range tasks {
		if failed := probation.Failure(t, now); failed != nil && (last == nil || lifecycle.NewestFirst(t, last) < 0) {
			last = failed
		}
	}
	if last == nil {
		return Failure{}
	}
	return Failure{TaskID: last.GetId(), NodeID: last.GetNodeId(), Slot: id.Short(pod.Slot(last)), Err: last.GetStatus().GetErr(), Status: int(pod.ExitCode(last.GetStatus()))}
}
