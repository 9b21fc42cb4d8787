package pod

import (
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Short names of the container states, in lifecycle order.
const (
	Waiting  = clusterpb.ContainerStatus_STATE_UNSPECIFIED
	Starting = clusterpb.ContainerStatus_STATE_STARTING
	Running  = clusterpb.ContainerStatus_STATE_RUNNING
	Exited   = clusterpb.ContainerStatus_STATE_EXITED
	Stopped  = clusterpb.ContainerStatus_STATE_STOPPED
)

// StatusAt returns the status of container i of the spec, or nil.
func StatusAt(s *clusterpb.TaskStatus, i int) *clusterpb.ContainerStatus {
	return at(s.GetContainers(), i)
}

// Health returns the outcome of the liveness check of container i, or nil.
func Health(s *clusterpb.TaskStatus, i int) *clusterpb.HealthStatus {
	if i == 0 {
		return s.GetHealth()
	}
	return StatusAt(s, i).GetHealth()
}

// Ended reports whether the process of a container has run and is gone.
func Ended(c *clusterpb.ContainerStatus) bool { return c.GetState() >= Exited }

// Ready reports whether a container passes its readiness check, or has none.
func Ready(c *clusterpb.ContainerSpec, s *clusterpb.ContainerStatus) bool {
	return c.GetReadiness() == nil || s.GetReadiness().GetState() == clusterpb.HealthStatus_STATE_HEALTHY
}

// ExitCode returns the exit status of a finished task. It comes from the container that caused the failure, or else
// from the main one. It is 0 if that container has no exit status.
func ExitCode(s *clusterpb.TaskStatus) int32 { return max(0, exitCodeContainer(s).GetExitCode()) }

// HasExitCode reports whether ExitCode comes from a process. The result is false for a task that never started
// or was lost with its node.
func HasExitCode(s *clusterpb.TaskStatus) bool {
	c := exitCodeContainer(s)
	return Ended(c) && c.GetExitCode() >= 0
}

// exitCodeContainer returns the container that made the task fail, else the main one.
func exitCodeContainer(s *clusterpb.TaskStatus) *clusterpb.ContainerStatus {
	for _, c := range s.GetContainers() {
		if c.GetErr() != "" {
			return c
		}
	}
	return MainStatus(s)
}
