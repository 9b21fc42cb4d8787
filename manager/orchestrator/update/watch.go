package update

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/finding/probation"
	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/internal/task/inplace"
	"github.com/muster/muster/internal/task/listening"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// watch updates the progress entries of the started slots.
func (p *planner) watch() {
	byNumber := make(map[uint32]slot.Slot, len(p.slots))
	for _, s := range p.slots {
		byNumber[s.Number] = s
	}
	// Drop the entries of slots that no longer exist, for example after a scale-down.
	p.status.Progress = slices.DeleteFunc(p.status.GetProgress(), func(e *clusterpb.SlotUpdate) bool {
		_, ok := byNumber[e.GetSlot()]
		return !ok
	})
	for _, e := range p.status.GetProgress() {
		if !e.GetFailed() {
			p.watchSlot(e, byNumber[e.GetSlot()])
		}
	}
}

func (p *planner) watchSlot(e *clusterpb.SlotUpdate, s slot.Slot) {
	if p.hasRunOnce(s) || p.hasRunPeriodically(s) {
		e.DoneAt = cmp.Or(e.GetDoneAt(), timestamppb.New(p.now))
		return
	}
	if t, reason := p.failure(e, s); t != nil && !p.waitsOutFailures() {
		p.fail(e, t, reason)
		return
	}
	t := p.upToDateTask(s)
	if reason := p.objection(s, t); reason != "" {
		p.fail(e, t, reason)
		return
	}
	switch deferred := rollout.IsDeferred(e); {
	case deferred && t.GetId() == e.GetTaskId() && t.GetNodeId() == "":
		return
	case deferred:
		// The rollout skipped this slot as unschedulable, but the slot has a node now. Monitor it like any other slot.
		e.StartedAt, e.DoneAt, e.TaskId = timestamppb.New(p.now), nil, ""
	case stillUnplaced(t):
		e.RunningAt, e.DoneAt, e.TaskId, e.Err = nil, timestamppb.New(p.now), t.GetId(), ""
		return
	}
	if !p.works(t) || p.strands(s, t) != "" {
		p.reportPortWait(t)
		if e.GetDoneAt() != nil { // the finished slot's task was lost or moved: monitor the replacement
			e.StartedAt, e.DoneAt = timestamppb.New(p.now), nil
		}
		e.RunningAt = nil
		switch w := p.portWaitOf(t); {
		case len(w.ports) > 0 && !w.required: // that wait ends by itself
		case p.waitsOutFailures():
			p.checkOverdue(e, s)
		default:
			p.checkDeadline(e, s)
		}
		return
	}
	since := p.monitoredSince(e, t)
	if e.GetDoneAt() != nil {
		e.RunningAt = timestamppb.New(latest(since, e.GetRunningAt().AsTime()))
		return
	}
	e.RunningAt = timestamppb.New(since)
	if end := p.monitorEnd(since); end.After(p.now) {
		p.wake(end)
		return
	}
	if n, _ := p.nodes.Node(t.GetNodeId()); n.GetStatus().GetState() == clusterpb.NodeStatus_STATE_DISCONNECTED {
		p.wake(p.now.Add(time.Second)) // the task may have failed; its node will report that, or be marked down
		return
	}
	e.DoneAt, e.Err = timestamppb.New(p.now), ""
}

// hasRunOnce reports whether a slot's new task has exited with status 0 for good, as the last earlier task that ran did too.
// The service is then meant to exit.
func (p *planner) hasRunOnce(s slot.Slot) bool {
	last := s.Newest()
	if last.GetSpecVersion() != p.svc.GetSpecVersion() || last.GetStatus().GetState() != lifecycle.Complete || !p.givenUp(s) {
		return false
	}
	return p.usedToExit(s)
}

// hasRunPeriodically reports whether a slot's new version has had a clean run, and has not failed. The restart delay or the
// earlier version must show that the service is meant to exit.
func (p *planner) hasRunPeriodically(s slot.Slot) bool {
	hasRun := false
	for _, t := range s.Tasks {
		switch hasExited := lifecycle.EndedByItself(t.GetStatus().GetState()) || inplace.LastFailure(t) != nil; {
		case t.GetSpecVersion() != p.svc.GetSpecVersion():
		case probation.IsCleanRun(t), probation.AwaitsNextRun(t, probation.Among(s.Tasks), p.now):
			hasRun = true
		case hasExited:
			return false
		}
	}
	if !hasRun || len(p.outdated(s)) > 0 || len(p.svc.GetSpec().GetRoutes()) > 0 {
		return false
	}
	return p.usedToExit(s) || probation.HasSchedule(s.Newest()) && !p.usedToStayUp(s)
}

// usedToStayUp reports whether a slot's earlier version had the same restart delay, and ran until it was stopped. That delay
// is then a backoff, not a schedule.
func (p *planner) usedToStayUp(s slot.Slot) bool {
	i := slices.IndexFunc(s.Tasks, func(t *clusterpb.Task) bool {
		hasRun := t.GetRunningAt() != nil || lifecycle.EndedByItself(t.GetStatus().GetState())
		return hasRun && t.GetSpecVersion() != p.svc.GetSpecVersion()
	})
	if i < 0 {
		return false
	}
	last := s.Tasks[i]
	hasCompleted := func(t *clusterpb.Task) bool {
		return t.GetSpecVersion() == last.GetSpecVersion() && t.GetStatus().GetState() == lifecycle.Complete
	}
	hasSameDelay := spec.RestartDelay(last.GetSpec().GetRestart()) == spec.RestartDelay(s.Newest().GetSpec().GetRestart())
	return hasSameDelay && !lifecycle.EndedByItself(last.GetStatus().GetState()) && !slices.ContainsFunc(s.Tasks, hasCompleted)
}

// usedToExit reports whether the last task of an earlier version that ran in a slot has exited with status 0.
func (p *planner) usedToExit(s slot.Slot) bool {
	for _, t := range s.Tasks {
		exit, _ := pod.LastExit(t.GetStatus())
		switch state := t.GetStatus().GetState(); {
		case t.GetSpecVersion() == p.svc.GetSpecVersion():
		case state == lifecycle.Complete, exit != nil && exit.GetExitCode() == 0:
			return true
		case state == lifecycle.Failed, t.GetRunningAt() != nil:
			return false
		}
	}
	return false
}

// objection returns why a slot fails although its new task t has not, or "". t may be nil.
func (p *planner) objection(s slot.Slot, t *clusterpb.Task) string {
	if reason := p.trafficFailure(); reason != "" && lifecycle.Serving(t) {
		return reason // also with the failure action "wait", because waiting does not improve a version
	}
	if p.waitsOutFailures() {
		return ""
	}
	return p.strands(s, t)
}

// waitsOutFailures reports whether a slot stays in progress when its new task fails, instead of being marked as failed.
func (p *planner) waitsOutFailures() bool {
	return p.cfg.GetFailureAction() == clusterpb.UpdateConfig_FAILURE_ACTION_WAIT && !p.inCanaryPhase()
}

// checkOverdue records in a slot's progress that the slot has passed its deadline. The slot stays in progress. One
// deadline covers all attempts, because each restart would otherwise extend the deadline.
func (p *planner) checkOverdue(e *clusterpb.SlotUpdate, s slot.Slot) {
	allowed := spec.ProgressDeadline(p.cfg)
	switch end := slotStartTime(p.status, e).Add(allowed); {
	case e.GetErr() != "":
	case end.After(p.now):
		p.wake(end)
	case p.reasons < maxReasons:
		p.reasons++
		t := p.upToDateTask(s)
		e.Err = p.describeOverdue(t, allowed, p.strands(s, t))
	}
}

// failure returns the slot's first failed task that counts against the rollout, and the reason for the failure. Only
// tasks with the new spec count. A task that is lost with its node is not a failure.
func (p *planner) failure(e *clusterpb.SlotUpdate, s slot.Slot) (*clusterpb.Task, string) {
	for _, t := range slices.Backward(s.Tasks) {
		switch retried := inplace.LastFailure(t); {
		case t.GetSpecVersion() != p.svc.GetSpecVersion():
		case lifecycle.EndedByItself(t.GetStatus().GetState()) && p.exitedWhileMonitored(e, t):
			return t, slot.Cause(t)
		case retried != nil && p.exitedWhileMonitored(e, retried):
			return t, slot.Cause(retried)
		case lifecycle.Recovering(t): // a resume has accepted the exit, so only the next one counts
		case lifecycle.Serving(t) && t.GetStatus().GetHealth().GetState() == clusterpb.HealthStatus_STATE_UNHEALTHY:
			return t, "unhealthy"
		case lifecycle.Unready(t) && slot.Uptime(t, p.now) < spec.Monitor(p.cfg):
			return t, t.GetStatus().GetMessage()
		case p.portFailure(t) != "":
			return t, p.portFailure(t)
		}
	}
	return nil, ""
}

// exitedWhileMonitored reports whether t exited while its slot was monitored. A slot is monitored from
// its start until the rollout is over, because a failure in a finished slot must still stop the
// rollout.
func (p *planner) exitedWhileMonitored(e *clusterpb.SlotUpdate, t *clusterpb.Task) bool {
	startedAt, ended := slotStartTime(p.status, e), t.GetStatus().GetAppliedAt().AsTime()
	return !t.GetCreatedAt().AsTime().Before(startedAt) || ended.After(startedAt)
}

// slotStartTime returns when the slot was started or last resumed.
func slotStartTime(u *clusterpb.UpdateStatus, e *clusterpb.SlotUpdate) time.Time {
	return latest(e.GetStartedAt().AsTime(), u.GetResumedAt().AsTime())
}

// monitorEnd returns the end of the monitor period for a task that started running at the given time. From then on, the
// task counts as successful. If the task started before this leader took over, the period is extended so that the nodes
// can report any failures that occurred while there was no leader.
func (p *planner) monitorEnd(since time.Time) time.Time {
	end := since.Add(spec.Monitor(p.cfg))
	if since.Before(p.since) {
		end = latest(end, p.since.Add(p.reportDelay))
	}
	return end
}

// awaitsReports reports whether a monitored task started under an earlier leader, and may have failed unnoticed since.
func (p *planner) awaitsReports() bool {
	return slices.ContainsFunc(p.status.GetProgress(), func(e *clusterpb.SlotUpdate) bool {
		return e.GetDoneAt() == nil && e.GetRunningAt() != nil && e.GetRunningAt().AsTime().Before(p.since)
	})
}

// checkDeadline fails a slot whose task takes too long to start running. While the task waits for its predecessor to
// stop, the deadline is extended by the time that this may take.
func (p *planner) checkDeadline(e *clusterpb.SlotUpdate, s slot.Slot) {
	allowed := spec.ProgressDeadline(p.cfg)
	since, t := slotStartTime(p.status, e), p.upToDateTask(s)
	if t != nil {
		since = latest(since, t.GetCreatedAt().AsTime(), t.GetDesiredAt().AsTime(), t.GetStartAfter().AsTime())
		if t.GetDesired() == lifecycle.Ready && t.GetHold() {
			switch before := s.Find(t.GetPredecessor()); {
			case before == nil:
				allowed += spec.StopTime(p.svc.GetSpec().GetTask())
			case !slot.StandsBy(t, before):
				allowed += spec.StopTime(before.GetSpec())
			}
		}
	}
	if end := latest(since.Add(allowed), p.since.Add(p.reportDelay)); end.After(p.now) {
		p.wake(end)
		return
	}
	p.fail(e, t, p.describeOverdue(t, allowed, ""))
}

func (p *planner) fail(e *clusterpb.SlotUpdate, t *clusterpb.Task, reason string) {
	e.Failed, e.TaskId = true, t.GetId()
	if p.reasons++; p.reasons <= maxReasons {
		e.Err = reason
	}
	e.DoneAt = timestamppb.New(p.now)
}

// describeOverdue describes a slot's task at the progress deadline. cause is "" unless the task itself is not the cause.
func (p *planner) describeOverdue(t *clusterpb.Task, allowed time.Duration, cause string) string {
	if text := p.describePortWait(t); text != "" && cause == "" {
		return fmt.Sprintf("after %s, it %s", allowed, text)
	}
	return fmt.Sprintf("not running after %s: %s", allowed, cmp.Or(cause, describeStuck(t)))
}

// describeStuck describes the state in which a task is stuck.
func describeStuck(t *clusterpb.Task) string {
	if t == nil {
		return "it has no task to run"
	}
	if lifecycle.Recovering(t) {
		return "restarting: " + slot.Cause(inplace.LastFailure(t))
	}
	text := lifecycle.Name(t.GetStatus().GetState())
	for _, more := range []string{t.GetStatus().GetErr(), t.GetStatus().GetMessage()} {
		if more != "" {
			return text + ": " + more
		}
	}
	return text
}

// monitoredSince returns the start of a serving task's monitor period. A failed slot whose task still serves gets a new
// period when the rollout is resumed. e may be nil.
func (p *planner) monitoredSince(e *clusterpb.SlotUpdate, t *clusterpb.Task) time.Time {
	since := runningSince(t)
	if e.GetDoneAt() == nil && len(listening.Inherited(t)) > 0 {
		since = guard.ServingSince(t) // the port check may have waited for it
	}
	if resumed := p.status.GetResumedAt(); resumed != nil && proto.Equal(e.GetStartedAt(), resumed) {
		return latest(since, resumed.AsTime())
	}
	return since
}

// runningSince returns when a serving task was first observed running, or ready again after a restart in place.
func runningSince(t *clusterpb.Task) time.Time {
	return cmp.Or(t.GetRecoveredAt(), t.GetRunningAt(), t.GetStatus().GetAppliedAt()).AsTime()
}

func latest(times ...time.Time) time.Time {
	return slices.MaxFunc(times, time.Time.Compare)
}
