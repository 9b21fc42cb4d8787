package judge

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	causes "github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/finding/probation"
	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/internal/task/order"
	"github.com/muster/muster/manager/internal/routetraffic"
	"github.com/muster/muster/manager/orchestrator/slot"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// Service opens a case about a service. The response's chain of evidence traces the task with the most severe finding.
func Service(st *state.State, svc *clusterpb.Service, now time.Time) *Case {
	c := &Case{state: st, now: now, service: svc}
	name := svc.GetSpec().GetName()
	if svc.GetPausedToZero() {
		text := fmt.Sprintf(`%s is paused until you run "muster service resume %s"`, name, name)
		c.findings = []finding{{cause: whypb.Cause_CAUSE_STOPPED, text: text}}
		return c
	}
	slots := slot.Group(st.TasksOf(svc.GetId()))
	if spec.IsJob(svc.GetSpec()) {
		slots = slices.DeleteFunc(slots, func(s slot.Slot) bool { return !s.Begun(svc) })
	}
	c.routes = routetraffic.Routes(st, svc)
	countFinding := c.count(slots)
	c.findings = c.rollout()
	runFindings := c.diagnoseRuns()
	diagnoses := c.diagnoseTasks(slots)
	for i, f := range diagnoses {
		if i == 0 {
			c.follow(f)
		}
		if i == 0 && f.cause == whypb.Cause_CAUSE_DISK_FULL { // before the rollout, because a rollback frees no space
			c.findings = slices.Insert(c.findings, 0, f.finding)
		} else if causes.Explain(f.cause).Verdict != verdictOK {
			c.findings = append(c.findings, f.finding)
		}
		if lifecycle.Wanted(f.task) {
			c.involve(f.task.GetNodeId(), host)
		}
	}
	c.findings = slices.Concat(c.findings, runFindings, c.regression(), c.diagnoseRoutes(), []finding{countFinding})
	if c.isPublished() {
		for n := range st.Nodes() {
			if lifecycle.Connected(n) {
				c.involve(n.GetId(), entry)
			}
		}
	}
	return c
}

// diagnoseTasks diagnoses each slot and returns the most severe first.
func (c *Case) diagnoseTasks(slots []slot.Slot) (diagnoses []taskDiagnosis) {
	unplaced := make(map[string]bool)
	for _, s := range slots {
		t := currentTask(s)
		// Diagnose only one pending task per reason, for up to maxListed reasons. The scheduler reads the whole state
		// to explain each task, and thousands may be pending.
		if reason := t.GetStatus().GetErr(); t.GetStatus().GetState() == lifecycle.Pending {
			if unplaced[reason] || len(unplaced) == maxListed {
				continue
			}
			unplaced[reason] = true
		}
		diagnoses = append(diagnoses, diagnoseTask(c.state, t, c.now))
	}
	if of := c.service.GetSpec(); spec.IsGlobal(of) && !spec.IsJob(of) && !slices.ContainsFunc(diagnoses, taskDiagnosis.holdsSlot) {
		// If no node can run a global service, the service has no tasks, so no task status records the reason.
		// Diagnose a hypothetical task instead.
		t := slot.Current(c.service).Task("", slot.Slot{}, c.now)
		if f := diagnoseUnplaced(c.state, t, of.GetName(), c.now); f.cause != whypb.Cause_CAUSE_NOT_PLACED {
			diagnoses = append(diagnoses, f)
		}
	}
	if f, found := c.crashAfterUpdate(); found {
		diagnoses = append(diagnoses, f)
	}
	slices.SortStableFunc(diagnoses, func(a, b taskDiagnosis) int { return worstFirst(a.finding, b.finding) })
	return diagnoses
}

// currentTask returns the task that represents a slot.
func currentTask(s slot.Slot) *clusterpb.Task {
	if wanted := s.Wanted(); len(wanted) > 0 {
		return wanted[0]
	}
	return s.Newest()
}

// holdsSlot reports whether the task still occupies its slot, whether or not the task is running.
func (f taskDiagnosis) holdsSlot() bool { return f.cause != whypb.Cause_CAUSE_STOPPED }

// count adds the number of running tasks to the chain. It returns the finding to report if no task
// has a fault.
func (c *Case) count(slots []slot.Slot) finding {
	svc := c.service
	desired, _ := slot.Tally(svc, c.state.TasksOf(svc.GetId()), c.state)
	var running, completed uint32
	for _, s := range slots {
		if t := s.Serving(); t != nil && slot.Lost(t, c.state.Node) == "" {
			running++
		} else if t := s.Newest(); t.GetStatus().GetState() == lifecycle.Complete || probation.AwaitsNextRun(t, c.state.Task, c.now) {
			completed++
		}
	}
	isJob := spec.IsJob(svc.GetSpec())
	tally := fmt.Sprintf("%d/%d tasks running", running, desired)
	if completed > 0 {
		tally += fmt.Sprintf(", %d completed", completed)
	}
	missing := running+completed < desired || isJob && running < desired
	c.chain.addf("service", missing, "%s", tally)
	cause, text := whypb.Cause_CAUSE_NONE, "has "+tally
	switch {
	case missing:
		cause = whypb.Cause_CAUSE_STARTING
	case running > 0:
	case job.IsScheduled(svc.GetSpec()):
		text = fmt.Sprintf("waits for its schedule %q", svc.GetSpec().GetJob().GetSchedule())
	case completed > 0:
		cause, text = whypb.Cause_CAUSE_COMPLETED, "has completed"
	case autoscale.Asleep(svc):
		text = "is scaled to zero until a connection arrives"
	default:
		cause, text = whypb.Cause_CAUSE_STOPPED, "has no desired tasks"
	}
	return finding{cause: cause, text: svc.GetSpec().GetName() + " " + text}
}

// Works reports whether a service has all of its tasks. A global service without a node does not work.
func Works(st *state.State, svc *clusterpb.Service) bool {
	c := Case{state: st, now: st.Time, service: svc}
	cause := c.count(slot.Group(st.TasksOf(svc.GetId()))).cause
	lacksNodes := cause == whypb.Cause_CAUSE_STOPPED && spec.IsGlobal(svc.GetSpec()) && !spec.IsJob(svc.GetSpec())
	return svc.GetPausedToZero() || cause != whypb.Cause_CAUSE_STARTING && !lacksNodes
}

// rollout reports an update that is unfinished or was rolled back.
func (c *Case) rollout() []finding {
	u := c.service.GetUpdate()
	var cause whypb.Cause
	switch s := u.GetState(); {
	case rollout.IsPaused(s):
		cause = whypb.Cause_CAUSE_ROLLOUT_PAUSED
	case rollout.IsOver(s) && !rollout.IsRollback(s):
		return nil
	case rollout.IsOver(s):
		cause = whypb.Cause_CAUSE_ROLLED_BACK
	case u.GetBlocked() != "" && order.ForRollout(c.service, c.state) != "":
		cause = whypb.Cause_CAUSE_DEPENDENCY
	default:
		cause = whypb.Cause_CAUSE_ROLLING_OUT
	}
	text := cmp.Or(u.GetMessage(), rollout.Name(u.GetState())) + detail(u.GetBlocked()) + detail(rollout.Overdue(u))
	skips := kubepod.RolloutSkips(c.service.GetSpec(), 1)
	if skips {
		text += detail("some pods keep their spec because of OnDelete, a partition or a deleted workload")
	}
	c.chain.addf("rollout", rollout.IsPaused(u.GetState()), "started %s ago; %s", formatDuration(c.now.Sub(u.GetStartedAt().AsTime())), text)
	return []finding{{cause: cause, text: c.service.GetSpec().GetName() + detail(text), skipsPods: skips, awaitsPromotion: rollout.AwaitsPromotion(u.GetState())}}
}
