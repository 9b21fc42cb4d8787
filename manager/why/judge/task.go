package judge

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"

	causes "github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/finding/probation"
	"github.com/muster/muster/internal/task/inplace"
	"github.com/muster/muster/internal/task/listening"
	"github.com/muster/muster/manager/orchestrator/restart"
	"github.com/muster/muster/manager/orchestrator/slot"
	"github.com/muster/muster/manager/scheduler"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// Task opens a case about a task.
func Task(st *state.State, t *clusterpb.Task, now time.Time) *Case {
	svc, _ := st.Service(t.GetServiceId())
	f := diagnoseTask(st, t, now)
	c := &Case{state: st, now: now, service: svc, task: t, findings: []finding{f.finding}}
	c.follow(f)
	return c
}

// taskDiagnosis is the diagnosis of one task.
type taskDiagnosis struct {
	finding

	task *clusterpb.Task
	// witness is the task that shows the cause: the task itself, its last failure in place, or its failed predecessor.
	witness *clusterpb.Task
	// rejections are the scheduler's rejections of nodes, if the task is unplaced.
	rejections []*controlpb.NodeVerdict
}

func diagnoseTask(st *state.State, t *clusterpb.Task, now time.Time) taskDiagnosis {
	status, name := t.GetStatus(), taskName(st, t)
	f := taskDiagnosis{task: t, witness: t, finding: finding{node: state.NodeName(st, t.GetNodeId())}}
	_, recovered := probation.Check(t, st.Task, now)
	switch earlier, retried := attemptsBefore(st, t), probation.Failure(t, now); {
	case lifecycle.EndedByItself(status.GetState()) && !lifecycle.Asked(t):
		f.finding = diagnoseExit(st, t)
	case !lifecycle.Wanted(t):
		f.cause, f.text = whypb.Cause_CAUSE_STOPPED, name+detail(cmp.Or(t.GetDesiredReason(), status.GetErr(), "it is no longer needed"))
	case status.GetState() != lifecycle.Pending && probation.AwaitsNextRun(t, st.Task, now):
		f.cause, f.text = whypb.Cause_CAUSE_COMPLETED, name+" has completed, and runs again after its restart delay"
	case status.GetState() == lifecycle.Pending:
		return diagnoseUnplaced(st, t, name, now)
	case volume.WaitsForContainer(status):
		f.cause, f.text = whypb.Cause_CAUSE_VOLUME_UNAVAILABLE, name+" is "+status.GetMessage()
	case status.GetState() == lifecycle.Ready && status.GetMessage() != "", // the task's node delays the start
		probation.ExitedByDesign(t) && slices.ContainsFunc(status.GetContainers(), pod.AwaitsRestart):
		f.cause, f.text = whypb.Cause_CAUSE_STARTING, name+" is "+stateOf(t, now)
	case status.GetPaused():
		f.cause, f.text = whypb.Cause_CAUSE_NOT_READY, name+" gets no connections: paused"
		f.remedy = "Resume it: muster unpause " + pod.ShortName(t)
	case retried != nil:
		f.finding, f.witness = diagnoseExit(st, retried), retried
	case len(earlier) > 0 && !recovered:
		f.finding, f.witness = diagnoseExit(st, earlier[0]), earlier[0]
	case t.GetAttempt() > 1 && !recovered:
		// Detect the crash loop by the attempt count, because the failed predecessors are no longer in the history.
		f.cause, f.text = whypb.Cause_CAUSE_CRASH_LOOP, fmt.Sprintf("%s was restarted %d times in a row%s", name, t.GetAttempt(), detail(t.GetDesiredReason()))
	case failing(pod.Health(status, culprit(t))):
		f.cause, f.text = whypb.Cause_CAUSE_UNHEALTHY, name+containerSuffix(t)+" fails its health check"+lastResult(pod.Health(status, culprit(t)))
	case failing(pod.StatusAt(status, culprit(t)).GetReadiness()), lifecycle.Unready(t):
		f.cause, f.text = whypb.Cause_CAUSE_NOT_READY, name+" gets no connections"+detail(status.GetMessage())
	case lacksListener(st, t, now):
		f.cause, f.text = whypb.Cause_CAUSE_NOT_LISTENING, name+" accepts no connections on "+listening.Format(listening.Silent(t))+listening.Elsewhere(t)
	case lifecycle.Serving(t) && slot.Lost(t, st.Node) != "": // the node's fault is the cause
		f.cause, f.text = whypb.Cause_CAUSE_STARTING, name+" is unreachable"+detail(slot.Lost(t, st.Node))
	case lifecycle.Serving(t):
		f.cause, f.text = whypb.Cause_CAUSE_NONE, fmt.Sprintf("%s has been running for %s", name, formatDuration(slot.Uptime(t, now)))
	default:
		f.cause, f.text = whypb.Cause_CAUSE_STARTING, name+" is "+stateOf(t, now)
	}
	return f
}

// stateOf formats a task's state, such as "preparing (for 3s): pulling image 42 %".
func stateOf(t *clusterpb.Task, now time.Time) string {
	s := t.GetStatus()
	since := cmp.Or(s.GetAppliedAt(), t.GetCreatedAt()).AsTime()
	return fmt.Sprintf("%s (for %s)%s", lifecycle.Name(s.GetState()), formatDuration(now.Sub(since)), detail(cmp.Or(s.GetMessage(), s.GetErr())))
}

// diagnoseUnplaced diagnoses a task without a node.
func diagnoseUnplaced(st *state.State, t *clusterpb.Task, name string, now time.Time) taskDiagnosis {
	o := scheduler.ObstacleOf(st, t, now)
	f := taskDiagnosis{finding: finding{cause: o.Cause}, task: t, witness: t}
	f.hasAffinity = o.Cause == whypb.Cause_CAUSE_NO_NODE_FITS && len(constraint.RequiredAffinities(t.GetSpec().GetPlacement().GetAffinities())) > 0
	if names := spec.VolumesOf(t, nil); len(names) == 1 {
		f.args.Volume = names[0]
	}
	reason := t.GetStatus().GetErr()
	if len(o.Nodes) > 0 && o.Cause != whypb.Cause_CAUSE_NOT_PLACED {
		f.rejections, f.node = o.Nodes, o.Nodes[0].GetHostname()
		reason = formatRejection(o.Nodes[0])
	}
	f.text = fmt.Sprintf("%s cannot be placed (%s)", name, cmp.Or(o.Text, reason))
	return f
}

func formatRejection(v *controlpb.NodeVerdict) string {
	return v.GetHostname() + ": " + strings.Join(v.GetWhy(), "; ")
}

// attemptsBefore returns t's most recent predecessors, newest first. It includes only those that had the same spec,
// crashed and were restarted.
func attemptsBefore(st *state.State, t *clusterpb.Task) (earlier []*clusterpb.Task) {
	for t.GetAttempt() > 0 && len(earlier) < maxListed {
		before, ok := st.Task(t.GetPredecessor())
		hasCrashed := lifecycle.EndedByItself(before.GetStatus().GetState()) && !probation.ExitedByDesign(before)
		if !ok || before.GetSpecVersion() != t.GetSpecVersion() || !hasCrashed {
			break
		}
		earlier, t = append(earlier, before), before
	}
	return earlier
}

// diagnoseExit diagnoses a task that exited on its own.
func diagnoseExit(st *state.State, t *clusterpb.Task) finding {
	inARow := exitsInARow(st, t)
	f := finding{cause: causeOfEnd(t, inARow), text: taskName(st, t), node: state.NodeName(st, t.GetNodeId()), rateLimited: isRateLimited(t)}
	switch f.cause {
	case whypb.Cause_CAUSE_OUT_OF_MEMORY:
		f.text += containerSuffix(t) + " was killed by the kernel after " + formatDuration(lifetime(t)) + memoryLimit(t)
		f.nodeMemory = t.GetStatus().GetFailure() == clusterpb.TaskStatus_FAILURE_NODE_MEMORY
	case whypb.Cause_CAUSE_UNHEALTHY:
		f.text += containerSuffix(t) + " failed its health check" + lastResult(pod.Health(t.GetStatus(), culprit(t)))
	default:
		f.text += detail(slot.Cause(t)) + lifetimeSuffix(t)
	}
	if f.cause == whypb.Cause_CAUSE_EXITS_AT_ONCE && pod.StatusAt(t.GetStatus(), culprit(t)).GetExitCode() == 0 {
		svc, _ := st.Service(t.GetServiceId())
		f.remedy = causes.CleanExitRemedy(svc.GetSpec())
	}
	if inARow > 1 && f.cause != whypb.Cause_CAUSE_COMPLETED {
		f.text += fmt.Sprintf(" (attempt %d)", inARow)
	}
	return explainLostImage(st, t, f)
}

// exitsInARow returns the number of consecutive exits that end with the exit of t.
func exitsInARow(st *state.State, t *clusterpb.Task) int {
	if before, _ := st.Task(t.GetPredecessor()); inplace.EndedWithHost(t) || probation.ExitedByDesign(before) {
		return 1
	}
	return 1 + max(int(t.GetAttempt()), len(attemptsBefore(st, t)), int(t.GetCrashStreak()))
}

// isRateLimited reports whether a task failed because of a registry's rate limit.
func isRateLimited(t *clusterpb.Task) bool {
	return lifecycle.ReasonOf(t.GetStatus()) == clusterpb.TaskStatus_REASON_RATE_LIMITED
}

func causeOfEnd(t *clusterpb.Task, inARow int) whypb.Cause {
	status, i := t.GetStatus(), culprit(t)
	switch status.GetFailure() {
	case clusterpb.TaskStatus_FAILURE_IMAGE_NOT_FOUND:
		return whypb.Cause_CAUSE_IMAGE_MISSING
	case clusterpb.TaskStatus_FAILURE_REGISTRY_DENIED:
		return whypb.Cause_CAUSE_REGISTRY_REFUSES
	case clusterpb.TaskStatus_FAILURE_REGISTRY_UNAVAILABLE:
		if isRateLimited(t) {
			return whypb.Cause_CAUSE_REGISTRY_REFUSES
		}
		return whypb.Cause_CAUSE_REGISTRY_UNREACHABLE
	case clusterpb.TaskStatus_FAILURE_COMMAND:
		return whypb.Cause_CAUSE_WRONG_COMMAND
	case clusterpb.TaskStatus_FAILURE_NO_SPACE:
		return whypb.Cause_CAUSE_DISK_FULL
	case clusterpb.TaskStatus_FAILURE_RUN_DIRECTORY_FULL:
		return whypb.Cause_CAUSE_RUN_DIRECTORY_PRESSURE
	case clusterpb.TaskStatus_FAILURE_UNSPECIFIED, clusterpb.TaskStatus_FAILURE_NODE_MEMORY:
	}
	switch ofJob := t.GetRun() > 0; {
	case status.GetState() == lifecycle.Complete && (ofJob || !restart.AfterSuccess(t.GetSpec().GetRestart())),
		probation.ExitedByDesign(t) && !lifecycle.GivenUp(t):
		return whypb.Cause_CAUSE_COMPLETED
	case inplace.EndedWithHost(t):
		return whypb.Cause_CAUSE_EXITED
	case pod.StatusAt(status, i).GetOomKilled():
		return whypb.Cause_CAUSE_OUT_OF_MEMORY
	case failing(pod.Health(status, i)):
		return whypb.Cause_CAUSE_UNHEALTHY
	case !started(t), strings.Contains(status.GetErr(), "post-start hook: "):
		return whypb.Cause_CAUSE_CANNOT_START
	case lifetime(t) < probation.ImmediateExit && !ofJob && pod.At(t.GetSpec(), i).GetRole() != pod.Init:
		return whypb.Cause_CAUSE_EXITS_AT_ONCE
	case probation.IsCrashLoop(inARow, lifetime(t)):
		return whypb.Cause_CAUSE_CRASH_LOOP
	}
	return whypb.Cause_CAUSE_EXITED
}

// lifetimeSuffix returns a suffix such as " after 3s" with the process's lifetime, or "" if it never
// started.
func lifetimeSuffix(t *clusterpb.Task) string {
	if !started(t) {
		return ""
	}
	return " after " + formatDuration(lifetime(t))
}

func memoryLimit(t *clusterpb.Task) string {
	if limit := pod.NarrowSpec(t.GetSpec(), culprit(t)).GetLimits().GetMemoryBytes(); limit > 0 {
		if t.GetStatus().GetFailure() == clusterpb.TaskStatus_FAILURE_NODE_MEMORY {
			return "; it was below its limit, but the node ran out of memory"
		}
		return "; its limit is " + units.BytesSize(float64(limit))
	}
	return "; it has no limit, so the node ran out of memory"
}

// culprit returns the index of the container that caused a task to exit or is blocking the task. If there is no such
// container, it returns the index of the main container.
func culprit(t *clusterpb.Task) int {
	all := t.GetStatus().GetContainers()
	if i := slices.IndexFunc(all, func(s *clusterpb.ContainerStatus) bool { return s.GetErr() != "" }); i >= 0 {
		return i
	}
	for i, s := range all {
		initializes := s.GetState() == pod.Running && pod.At(t.GetSpec(), i).GetRole() == pod.Init
		if initializes || s.GetState() == pod.Starting || !pod.Ended(s) && failing(s.GetReadiness()) {
			return i
		}
	}
	return 0
}

// containerSuffix returns a suffix that names the culprit container, or "" if the culprit is the main container.
func containerSuffix(t *clusterpb.Task) string {
	if i := culprit(t); i > 0 {
		return detail(pod.Describe(pod.At(t.GetSpec(), i)))
	}
	return ""
}

func culpritID(t *clusterpb.Task) string {
	return pod.ContainerID(t.GetId(), pod.At(t.GetSpec(), culprit(t)).GetName())
}

// started reports whether the culprit has or had a process.
func started(t *clusterpb.Task) bool {
	return pod.StatusAt(t.GetStatus(), culprit(t)).GetStartedAt() != nil
}

// lifetime returns how long the culprit container's process ran, according to its node's clock.
func lifetime(t *clusterpb.Task) time.Duration {
	if !started(t) {
		return 0
	}
	s := pod.StatusAt(t.GetStatus(), culprit(t))
	return cmp.Or(s.GetFinishedAt(), t.GetStatus().GetAt()).AsTime().Sub(s.GetStartedAt().AsTime())
}

func failing(h *clusterpb.HealthStatus) bool {
	return h.GetState() == clusterpb.HealthStatus_STATE_UNHEALTHY
}

// lastResult returns the output of the last health check, formatted by [detail].
func lastResult(h *clusterpb.HealthStatus) string {
	if len(h.GetLog()) == 0 {
		return ""
	}
	last := h.GetLog()[len(h.GetLog())-1]
	return cmp.Or(detail(last.GetOutput()), fmt.Sprintf(": exit status %d", last.GetExitCode()))
}
