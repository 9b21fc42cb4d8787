package scheduler

import (
	"fmt"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// unstoppedWriter returns why a task with writable storage cannot go to a node yet, or "".
// A worker delays it only for tasks that were asked to stop, and the orchestrator may not
// have asked the tasks of a removed service yet.
func (c *cluster) unstoppedWriter(t *clusterpb.Task, h *host) string {
	if !writesStorage(t) {
		return ""
	}
	for other := range c.uses.state.TasksOn(h.node.GetId()) {
		if _, exists := c.service(other.GetServiceId()); !exists && lifecycle.Wanted(other) && writesStorage(other) {
			return fmt.Sprintf("waiting for the tasks of a removed service on node %s to stop", hostname(h))
		}
	}
	return ""
}

func writesStorage(t *clusterpb.Task) bool {
	return slices.ContainsFunc(pod.Mounts(t.GetSpec()), func(m *clusterpb.Mount) bool {
		return !m.GetReadOnly() && (m.GetBind() != nil || m.GetVolume() != nil)
	})
}
