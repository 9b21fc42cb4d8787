// Package inplace presents a failure that a node retries within the task as if the failure had ended the task. Code that
// judges or explains failures therefore has one set of rules for both kinds of restart.
package inplace

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/protocopy"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// LastFailure returns t as it would be if its latest retried failure had ended it, or nil if there was none. The state is
// REJECTED while the node retries the preparation, such as a pull, and FAILED after the exit of a container. The result
// shares data with t, and must be neither modified nor stored.
func LastFailure(t *clusterpb.Task) *clusterpb.Task {
	exit, i := pod.LastExit(t.GetStatus())
	if exit == nil && !retriesPreparation(t.GetStatus()) {
		return nil
	}
	failed := protocopy.Shallow(t)
	failed.Desired, failed.DesiredReason = lifecycle.Running, ""
	if exit == nil {
		failed.Status = protocopy.Shallow(t.GetStatus())
		failed.Status.State = lifecycle.Rejected
		return failed
	}
	failed.Status = statusAfter(t, i)
	failed.Attempt, failed.Predecessor = max(t.GetCrashStreak(), 1)-1, ""
	failed.RunningAt, failed.CrashedAt, failed.RecoveredAt, failed.CrashStreak = nil, nil, nil, 0
	if exit.GetStartedAt() != nil {
		lifetime := exit.GetFinishedAt().AsTime().Sub(exit.GetStartedAt().AsTime())
		failed.RunningAt = timestamppb.New(t.GetCrashedAt().AsTime().Add(-lifetime))
	}
	return failed
}

// EndedWithHost reports whether a reboot has ended a task, or has caused a result of [LastFailure]. That is not a crash.
func EndedWithHost(t *clusterpb.Task) bool {
	return slices.ContainsFunc(t.GetStatus().GetContainers(), (*clusterpb.ContainerStatus).GetRebooted)
}

// retriesPreparation reports whether the node has failed to prepare a container of a task that has not run yet. Some
// containers are prepared only after the init containers.
func retriesPreparation(s *clusterpb.TaskStatus) bool {
	return s.GetState() == lifecycle.Preparing && s.GetErr() != "" ||
		s.GetState() == lifecycle.Starting && s.GetFailure() != clusterpb.TaskStatus_FAILURE_UNSPECIFIED
}

// statusAfter returns the status of a task that has failed with the last exit of container i.
func statusAfter(t *clusterpb.Task, i int) *clusterpb.TaskStatus {
	c := pod.StatusAt(t.GetStatus(), i)
	exit := c.GetLastExit()
	s := &clusterpb.TaskStatus{
		State: lifecycle.Failed, At: exit.GetFinishedAt(), AppliedAt: t.GetCrashedAt(), Err: exit.GetErr(), Failure: exit.GetFailure(),
		Containers: make([]*clusterpb.ContainerStatus, i+1),
	}
	s.Containers[i] = Exited(c)
	if i == 0 {
		s.Health = s.Containers[i].GetHealth()
	} else {
		s.Err = pod.Describe(pod.At(t.GetSpec(), i)) + ": " + exit.GetErr()
	}
	return s
}

// Exited returns the status that a container had after the exit that caused its latest restart.
func Exited(c *clusterpb.ContainerStatus) *clusterpb.ContainerStatus {
	exit := c.GetLastExit()
	s := &clusterpb.ContainerStatus{
		Id: c.GetId(), ExitCode: exit.GetExitCode(), OomKilled: exit.GetOomKilled(), Err: exit.GetErr(),
		StartedAt: exit.GetStartedAt(), FinishedAt: exit.GetFinishedAt(), Rebooted: exit.GetRebooted(),
	}
	if exit.GetStartedAt() != nil {
		s.State = pod.Exited
	}
	if exit.GetUnhealthy() {
		output := strings.TrimPrefix(exit.GetErr(), "unhealthy: ")
		s.Health = &clusterpb.HealthStatus{State: clusterpb.HealthStatus_STATE_UNHEALTHY, Log: []*clusterpb.HealthResult{{Output: output}}}
	}
	return s
}

// NewExits returns how many exits have caused a restart between two statuses of a container. The first may be nil.
func NewExits(was, is *clusterpb.ContainerStatus) uint32 {
	return exits(is) - min(exits(was), exits(is))
}

func exits(c *clusterpb.ContainerStatus) uint32 {
	if pod.AwaitsRestart(c) {
		return c.GetRestarts() + 1
	}
	return c.GetRestarts()
}
