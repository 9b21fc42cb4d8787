package task

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/finding/probation"
	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/internal/task/restartdelay"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// The rules in this file are pure. See "Restarts in place" in worker/DESIGN.md.

// restart is the decision to start a container again within its task.
type restart struct {
	// reason describes the exit.
	reason string
	kind   clusterpb.TaskStatus_Failure
	delay  time.Duration
	// attempt and restarted are the new values of the status fields with these names.
	attempt, restarted uint32
}

// planRestart applies the restart policy to container i, which has exited or failed with the given cause. s is the
// status before the exit.
func planRestart(t *clusterpb.Task, s *clusterpb.TaskStatus, i int, cause error, now time.Time) (r restart, ok bool) {
	policy, own := t.GetSpec().GetRestart(), pod.StatusAt(s, i)
	if own.GetStopReason() == kubepod.ImageChanged { // as in Kubernetes, regardless of the policy
		return restart{reason: kubepod.ImageChanged, restarted: s.GetRestarted()}, true
	}
	var uptime time.Duration
	if own.GetState() == pod.Running {
		uptime = now.Sub(own.GetStartedAt().AsTime())
	}
	r = restart{reason: cmp.Or(cause.Error(), "exit status 0"), kind: failureOf(cause), attempt: 1, restarted: s.GetRestarted()}
	isCleanRun := i == 0 && succeeded(cause) && isPeriodicRun(t, own, uptime)
	if last := cmp.Or(own.GetAttempt(), t.GetAttempt()); !isCleanRun && !restartdelay.Resets(policy, last, uptime) {
		r.attempt = last + 1
	}
	r.delay = restartdelay.Of(policy, r.attempt)
	if isNativeSidecar(t.GetSpec(), i) {
		return r, true
	}
	if neverRestarts(t) || succeeded(cause) && runsToCompletion(t, i) {
		return restart{}, false
	}
	r.restarted = cmp.Or(s.GetRestarted(), t.GetRestarted()) + 1
	if window := policy.GetWindow().AsDuration(); window > 0 && uptime >= window {
		r.restarted = 1
	}
	return r, policy.GetMaxAttempts() == 0 || r.restarted <= policy.GetMaxAttempts()
}

// isPeriodicRun reports whether an exit of the main container with status 0 is the regular end of a run.
func isPeriodicRun(t *clusterpb.Task, main *clusterpb.ContainerStatus, uptime time.Duration) bool {
	isServer := len(main.GetListenedPorts())+len(main.GetSilentPorts()) > 0
	return !isServer && probation.MayRunPeriodically(t) && (probation.HasSchedule(t) || probation.HasWorked(uptime, isServer))
}

// isNativeSidecar reports whether container i is an init container of a Kubernetes pod with restartPolicy Always. The
// pod's own policy does not apply to it.
func isNativeSidecar(t *clusterpb.TaskSpec, i int) bool {
	return pod.IsKubernetes(t) && pod.At(t, i).GetRole() == pod.Sidecar && !pod.At(t, i).GetConcurrent()
}

// neverRestarts reports whether the policy allows no restart within the task. A Kubernetes Job has the condition
// on-failure even with restartPolicy Never, because it retries with new pods.
func neverRestarts(t *clusterpb.Task) bool {
	policy := t.GetSpec().GetRestart()
	return policy.GetCondition() == clusterpb.RestartPolicy_CONDITION_NONE || isJob(t) && !policy.GetInPlace()
}

func isJob(t *clusterpb.Task) bool { return t.GetRun() > 0 }

// runsToCompletion reports whether container i is finished once it has exited with status 0.
func runsToCompletion(t *clusterpb.Task, i int) bool {
	return isWork(t.GetSpec(), i) || pod.At(t.GetSpec(), i).GetRole() == pod.Init || i == 0 && isJob(t)
}

// record makes container i wait for its restart. Its exit must already be in the status.
func (r restart) record(s *clusterpb.TaskStatus, i int) {
	own, reason := statusOf(s, i), recordInterruption(s, i, text.Clean(r.reason, briefOutput))
	s.Containers[i] = &clusterpb.ContainerStatus{
		Id: own.GetId(), Restarts: own.GetRestarts(), Attempt: r.attempt, ListenedPorts: own.GetListenedPorts(),
		RestartAt: timestamppb.New(own.GetFinishedAt().AsTime().Add(r.delay)), FirstCrash: r.firstCrash(own),
		LastExit: &clusterpb.ContainerExit{
			ExitCode: own.GetExitCode(), OomKilled: own.GetOomKilled(), StartedAt: own.GetStartedAt(), FinishedAt: own.GetFinishedAt(),
			Err: reason, TerminationMessage: own.GetTerminationMessage(),
			Failure: r.kind, Unhealthy: pod.Health(s, i).GetState() == failing, Rebooted: own.GetRebooted(),
		},
	}
	s.Restarted = r.restarted
	setHealth(s, i, nil)
}

// firstCrash returns the earlier crash that began the streak of a container's new exit, or nil.
func (r restart) firstCrash(own *clusterpb.ContainerStatus) *clusterpb.FirstCrash {
	last := own.GetLastExit()
	hasFailed := last.GetExitCode() != 0 || last.GetUnhealthy()
	wasCrash := hasFailed && last.GetStartedAt() != nil && !last.GetRebooted() && last.GetErr() != kubepod.ImageChanged
	switch {
	case r.attempt <= 1:
		return nil
	case own.GetFirstCrash() == nil && wasCrash:
		return &clusterpb.FirstCrash{Err: last.GetErr(), FinishedAt: last.GetFinishedAt(), RestartedAt: cmp.Or(own.GetStartedAt(), own.GetFinishedAt())}
	}
	return own.GetFirstCrash()
}

// countRestart ends a container's wait for its restart, if it was waiting.
func countRestart(c *clusterpb.ContainerStatus) {
	if pod.AwaitsRestart(c) {
		c.Restarts++
		c.RestartAt = nil
	}
}

// cancelRestarts makes the last exit of each waiting container final, because the task ends.
func cancelRestarts(s *clusterpb.TaskStatus) {
	for _, c := range s.GetContainers() {
		if last := c.GetLastExit(); pod.AwaitsRestart(c) {
			c.State, c.RestartAt = pod.Exited, nil
			c.StartedAt, c.FinishedAt = last.GetStartedAt(), last.GetFinishedAt()
			c.ExitCode, c.OomKilled, c.TerminationMessage = last.GetExitCode(), last.GetOomKilled(), last.GetTerminationMessage()
		}
	}
}

// planReboot returns the edit that makes a task start over after a reboot of its node, if the policy allows that. Init
// containers run again, but completed work does not. The reboot counts as one restart toward max_attempts.
func planReboot(t *clusterpb.Task, before *clusterpb.TaskStatus, now time.Time) (edit func(*clusterpb.TaskStatus), ok bool) {
	if neverRestarts(t) {
		return nil, false
	}
	restarts := make(map[int]restart)
	for i, c := range before.GetContainers() {
		if !hasProcess(c) {
			continue
		}
		if restarts[i], ok = planRestart(t, before, i, errRebooted, now); !ok {
			return nil, false
		}
	}
	return func(s *clusterpb.TaskStatus) {
		s.Paused = false
		for i, c := range slices.Backward(s.GetContainers()) { // the main container's count is recorded last
			if r, lost := restarts[i]; lost {
				recordExit(c, pod.Exited, errRebooted)
				r.record(s, i)
			} else if pod.At(t.GetSpec(), i).GetRole() == pod.Init && pod.Ended(c) {
				s.Containers[i] = &clusterpb.ContainerStatus{Restarts: c.GetRestarts(), LastExit: c.GetLastExit()}
			}
		}
	}, true
}

// hasProcess reports whether a container has started, and no exit is recorded.
func hasProcess(c *clusterpb.ContainerStatus) bool {
	return c.GetState() != pod.Waiting && !pod.Ended(c)
}
