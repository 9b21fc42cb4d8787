package task

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/task/listening"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// A pod's progress is recorded entirely in its status, which is on disk, so a restarted daemon resumes from there. The
// rules in this file keep no other state.

// firstBlocking returns the first container, in start order, that keeps the task from running. An init container blocks
// the task until it has exited. Any other container blocks the task until it is running.
func firstBlocking(t *clusterpb.TaskSpec, s *clusterpb.TaskStatus) (i int, ok bool) {
	for _, i := range pod.StartOrder(t) {
		goal := pod.Running
		if pod.At(t, i).GetRole() == pod.Init {
			goal = pod.Exited
		}
		if pod.StatusAt(s, i).GetState() < goal {
			return i, true
		}
	}
	return 0, false
}

// nextToStart returns the container that may start now, if any. The main container and a concurrent sidecar block the
// later containers only during their post-start hooks. A restart waits for a sidecar only if that sidecar was lost, as
// in a reboot.
func nextToStart(t *clusterpb.TaskSpec, s *clusterpb.TaskStatus, isDelayed, isInHook func(i int) bool) (i int, ok bool) {
	blocked := false
	for _, i := range pod.StartOrder(t) {
		c, own := pod.At(t, i), pod.StatusAt(s, i)
		lost := own.GetLastExit().GetStartedAt() != nil && own.GetLastExit().GetExitCode() < 0
		switch state := own.GetState(); {
		case state == pod.Waiting && !isDelayed(i) && (!blocked || pod.AwaitsRestart(own)):
			return i, !s.GetPaused()
		case i == 0 || c.GetConcurrent():
			blocked = blocked || state == pod.Starting && own.GetStopReason() == "" && isInHook(i)
		case c.GetRole() == pod.Init && state < pod.Exited, state < pod.Running && lost:
			return 0, false
		case state < pod.Running:
			blocked = true
		}
	}
	return 0, false
}

// stopOrder returns the containers in groups, in the order in which the groups stop. The main container and the
// concurrent sidecars stop first and together. The other containers follow one by one, in reverse start order.
func stopOrder(t *clusterpb.TaskSpec) [][]int {
	groups := [][]int{nil}
	for _, i := range slices.Backward(pod.StartOrder(t)) {
		if i == 0 || pod.At(t, i).GetConcurrent() {
			groups[0] = append(groups[0], i)
		} else {
			groups = append(groups, []int{i})
		}
	}
	return groups
}

// isWork reports whether container i must complete before the task can complete. If the restart policy does not restart
// the task after a success, the main container and the concurrent sidecars must complete. With any other policy, isWork
// returns false.
func isWork(t *clusterpb.TaskSpec, i int) bool {
	restart := t.GetRestart().GetCondition()
	return (restart == clusterpb.RestartPolicy_CONDITION_NONE || restart == clusterpb.RestartPolicy_CONDITION_ON_FAILURE) &&
		(i == 0 || pod.At(t, i).GetConcurrent())
}

// hasOtherWork reports whether a container other than i has yet to complete (see isWork).
func hasOtherWork(t *clusterpb.TaskSpec, s *clusterpb.TaskStatus, i int) bool {
	for other := range t.GetContainers() {
		if other != i && isWork(t, other) && !pod.Ended(pod.StatusAt(s, other)) {
			return true
		}
	}
	return false
}

// isPreparedLate reports whether container i is created only just before it starts. The delay is necessary if the
// container mounts a subpath that an init container may create. Until then, it is unknown whether the subpath is a file
// or a directory.
func isPreparedLate(t *clusterpb.TaskSpec, i int) bool {
	order := pod.StartOrder(t)
	return slices.ContainsFunc(order[:slices.Index(order, i)], func(earlier int) bool { return pod.At(t, earlier).GetRole() == pod.Init }) &&
		slices.ContainsFunc(pod.At(t, i).GetMounts(), func(m *clusterpb.Mount) bool {
			return m.GetPod().GetSubpath() != "" || m.GetVolume().GetCreateSubpath()
		})
}

// unreadyReason reports whether anything prevents a task from accepting connections, and returns a
// message that explains it.
func unreadyReason(t *clusterpb.TaskSpec, s *clusterpb.TaskStatus) (message string, found bool) {
	if cause := recordedCause(t, s); cause != nil {
		return "stopping: " + cmp.Or(cause.Error(), "the main container has completed"), true
	}
	if s.GetPaused() {
		return "paused", true
	}
	for i, c := range s.GetContainers() {
		reason := c.GetStopReason()
		if pod.AwaitsRestart(c) {
			reason = c.GetLastExit().GetErr() + " (restarts in place)"
		}
		if reason != "" {
			return attributeError(t, i, errors.New(reason)).Error(), true
		}
	}
	if i, ok := firstBlocking(t, s); ok {
		if message = firstStartMessage(s, i); message != "" {
			return attributeError(t, i, errors.New(message)).Error(), true
		}
		if silent := pod.MainStatus(s).GetSilentPorts(); i == 0 && len(silent) > 0 {
			return "waiting for it to listen on " + listening.Format(silent), true
		}
		if i == 0 {
			return "", true // no message, because the task's state already shows the reason
		}
		return "waiting for " + pod.Describe(pod.At(t, i)), true
	}
	for i, c := range t.GetContainers() {
		if own := pod.StatusAt(s, i); !pod.Ready(c, own) {
			message = "not ready"
			if output := lastOutput(own.GetReadiness()); output != "" {
				message += ": " + output
			}
			return attributeError(t, i, errors.New(message)).Error(), true
		}
	}
	return "", false
}

// summarize derives the state of a started task from its containers' states. The task becomes running the
// first time unreadyReason finds no reason. After that, the task is marked unready whenever there is a
// reason.
func summarize(t *clusterpb.TaskSpec, s *clusterpb.TaskStatus) {
	endFirstStarts(s)
	message, found := unreadyReason(t, s)
	switch {
	case found:
		s.Message, s.Unready = message, s.GetState() == lifecycle.Running
	case s.GetState() != lifecycle.Running || s.GetUnready():
		s.State, s.Message, s.Unready = lifecycle.Running, "", false
	}
}

// exitCause returns why the task ends after the process of container i has exited, or nil if the task continues. The
// parameter "cause" describes the exit.
func exitCause(t *clusterpb.TaskSpec, i int, cause error) error {
	switch {
	case i == 0 || !succeeded(cause):
		return attributeError(t, i, cause)
	case pod.At(t, i).GetRole() == pod.Init:
		return nil
	default:
		return attributeError(t, i, errors.New("exit status 0: it must keep running as long as the main container"))
	}
}

// succeeded reports whether a process has exited with status 0.
func succeeded(cause error) bool {
	exit, ok := errors.AsType[exitError](cause)
	return ok && exit.Code == 0 && !exit.OOMKilled
}

// attributeError adds the name of container i to err, if that container is an init container or a sidecar.
func attributeError(t *clusterpb.TaskSpec, i int, err error) error {
	if i == 0 {
		return err
	}
	return flatten(pod.Describe(pod.At(t, i))+": ", err)
}

// unattributed returns the text of err without the name that attributeError has added.
func unattributed(t *clusterpb.TaskSpec, i int, err error) error {
	return containerError{reason: strings.TrimPrefix(err.Error(), pod.Describe(pod.At(t, i))+": "), kind: failureOf(err)}
}

// recordedCause returns the saved reason why a pod has started to shut down on its own, or nil. The
// shutdown makes other containers exit. Without the saved reason, a restarted daemon would mistake one of
// those exits for the cause.
func recordedCause(t *clusterpb.TaskSpec, s *clusterpb.TaskStatus) error {
	for _, c := range s.GetContainers() {
		if reason := c.GetErr(); reason != "" {
			return containerError{reason: reason}
		}
	}
	if pod.MainStatus(s).GetState() == pod.Exited && !hasOtherWork(t, s, 0) {
		return exitError{}
	}
	return nil
}

// statusOf returns the status of container i, creating it if necessary.
func statusOf(s *clusterpb.TaskStatus, i int) *clusterpb.ContainerStatus {
	for len(s.GetContainers()) <= i {
		s.Containers = append(s.Containers, &clusterpb.ContainerStatus{})
	}
	return s.GetContainers()[i]
}

// recordExit records how a container's process exited.
func recordExit(c *clusterpb.ContainerStatus, state clusterpb.ContainerStatus_State, cause error) {
	c.State, c.Pid, c.FinishedAt, c.ExitCode = state, 0, timestamppb.Now(), -1
	c.Rebooted = errors.Is(cause, errRebooted)
	if exit, ok := errors.AsType[exitError](cause); ok {
		c.ExitCode, c.OomKilled, c.TerminationMessage = exit.Code, exit.OOMKilled, exit.Message
	}
}

// withContainerState adds the container's state to a status from an older muster version, which stored only the task's
// state. The state of the task's only container is derived from the task's state.
func withContainerState(t *clusterpb.TaskSpec, s *clusterpb.TaskStatus) *clusterpb.TaskStatus {
	if pod.Several(t) || pod.MainStatus(s).GetState() != pod.Waiting || pod.AwaitsRestart(pod.MainStatus(s)) ||
		s.GetState() < lifecycle.Starting || lifecycle.Ended(s.GetState()) {
		return s
	}
	s = proto.CloneOf(s)
	main := statusOf(s, 0)
	main.State, main.StartedAt = pod.Starting, s.GetAt()
	if s.GetState() == lifecycle.Running {
		main.State = pod.Running
	}
	return s
}
