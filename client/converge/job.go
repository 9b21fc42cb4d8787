package converge

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/convert/human"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/schedule"
	"github.com/muster/muster/proto/spec"
)

// evaluateJob evaluates a view of a job, using the managers' record of the awaited run.
func evaluateJob(goal Goal, v *controlpb.FollowServiceResponse, now time.Time) Report {
	svc := v.GetService()
	tasks := slices.DeleteFunc(slices.Clone(v.GetTasks()), func(t *clusterpb.Task) bool {
		return t.GetRun() != goal.Run || t.GetDesired() >= lifecycle.Remove
	})
	r, failed := reportRun(tasks, now)
	r.Desired = int(spec.Replicas(svc.GetSpec()))
	if spec.IsGlobal(svc.GetSpec()) {
		r.Desired = r.Completed + int(v.GetDesired())
	}
	switch run := job.Find(svc.GetJob(), goal.Run); {
	case svc.GetVersion() < goal.Version:
	case goal.Run == 0:
		r.Idle = true
		r.Verdict, r.Message = nextRun(svc)
	case goal.Run > svc.GetJob().GetLastNumber(), run.GetState() == job.Queued:
		r.Pending = true
	case run == nil:
		r.Verdict, r.Message = Flawed, fmt.Sprintf("run %d is no longer in its history", goal.Run)
	case run.GetState() == job.Replaced && run == job.Current(svc.GetJob()):
		r.Verdict, r.Message = Flawed, fmt.Sprintf("run %d was replaced by a rollback", goal.Run)
	case run.GetState() == job.Replaced:
		r.Verdict, r.Message = Flawed, fmt.Sprintf("run %d was replaced by a later one", goal.Run)
	case run.GetState() == job.Completed:
		r.Verdict = Converged
	case job.TimedOut(run):
		r.Verdict, r.Message = Flawed, job.TimeoutMessage(run)
	case run.GetState() == job.Failed && len(failed) == 0: // the failed slots have since been removed
		r.Verdict, r.Message = Flawed, fmt.Sprintf("run %d failed", goal.Run)
	case run.GetState() == job.Failed:
		r.Verdict, r.Failure = Ended, failure(svc, failed, now)
	}
	if r.Verdict == Waiting && svc.GetPausedToZero() && svc.GetVersion() >= goal.Version {
		r.Verdict, r.Message = Flawed, fmt.Sprintf("it is paused, and run %d has not finished", goal.Run)
	}
	return r
}

// nextRun returns the verdict and a message that states when the job runs next. The verdict is Waiting
// until the leader has computed that time.
func nextRun(svc *clusterpb.Service) (Verdict, string) {
	next := svc.GetJob().GetNextAt()
	switch {
	case !job.IsScheduled(svc.GetSpec()), strings.TrimSpace(svc.GetSpec().GetJob().GetSchedule()) == schedule.Manual:
		return Converged, "it has no schedule; start it with \"muster service run\""
	case next == nil:
		return Waiting, ""
	}
	return Converged, "next run at " + human.InZone(next, svc.GetSpec().GetJob().GetTimeZone())
}

// reportRun reports the status of each slot for the tasks of one run. The result named "failed" lists each slot's
// newest task, if that task failed.
func reportRun(run []*clusterpb.Task, now time.Time) (r Report, failed []*clusterpb.Task) {
	bySlot := make(map[uint32][]*clusterpb.Task)
	for _, t := range run {
		bySlot[t.GetSlot()] = append(bySlot[t.GetSlot()], t)
	}
	for _, number := range slices.Sorted(maps.Keys(bySlot)) {
		tasks := bySlot[number]
		t := slices.MinFunc(tasks, lifecycle.NewestFirst)
		completed := slices.IndexFunc(tasks, func(t *clusterpb.Task) bool { return t.GetStatus().GetState() == lifecycle.Complete })
		switch {
		case completed >= 0:
			t = tasks[completed]
			r.Completed++
		case lifecycle.IsFailure(t.GetStatus().GetState()):
			failed = append(failed, t)
		case lifecycle.Serving(t):
			r.Running++
		}
		r.Slots = append(r.Slots, Slot{
			Name: id.Short(pod.Slot(t)), TaskID: t.GetId(), NodeID: t.GetNodeId(), State: t.GetStatus().GetState(), Restarts: pod.Restarts(t.GetStatus()),
			Reason: reason(t, lastFailure(tasks, t), now), Activity: activity(t, now),
			Done: completed >= 0 || lifecycle.GivenUp(t), Unplaced: isUnplaced(t, now),
		})
	}
	r.Job, r.Headway = true, r.Completed+r.Running
	return r, failed
}
