package pod

import clusterpb "github.com/muster/muster/proto/cluster/v1"

// IsKubernetes reports whether a spec was translated from a Kubernetes pod. Only such specs expand variables. Every
// release has stored that mark, so a rule that depends on it also reaches pods that are already running.
func IsKubernetes(t *clusterpb.TaskSpec) bool { return Main(t).GetExpand() }

// RestartsInPlace reports whether the node restarts the task's containers even while it can reach a leader. The restart
// policy still decides which exits are followed by a restart.
func RestartsInPlace(t *clusterpb.TaskSpec) bool {
	return t.GetRestart().GetInPlace() || IsKubernetes(t)
}

// AwaitsRestart reports whether a container has exited and will be restarted in place.
func AwaitsRestart(c *clusterpb.ContainerStatus) bool { return c.GetRestartAt() != nil }

// Restarts returns the number of restarts in place of all containers, including those that are still waiting.
func Restarts(s *clusterpb.TaskStatus) (n uint32) {
	for _, c := range s.GetContainers() {
		n += c.GetRestarts()
		if AwaitsRestart(c) {
			n++
		}
	}
	return n
}

// LastExit returns the latest exit that caused a restart in place, and the index of its container. The exit is nil if
// there was none.
func LastExit(s *clusterpb.TaskStatus) (last *clusterpb.ContainerExit, container int) {
	for i, c := range s.GetContainers() {
		if exit := c.GetLastExit(); exit != nil && (last == nil || exit.GetFinishedAt().AsTime().After(last.GetFinishedAt().AsTime())) {
			last, container = exit, i
		}
	}
	return last, container
}
