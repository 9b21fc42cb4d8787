package scheduler

import (
	"fmt"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/volume"
)

// unstoppedWriter returns the reason why a task with writable storage cannot be placed on a node yet, or "". If the
// node still runs a writer task of a removed service, the new task must wait until that writer is requested to stop.
// The worker cannot handle this case itself, because it delays a new writer only for tasks that are already being
// stopped.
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

// supersededWriter returns the reason why a task must wait for a writer on another copy of a volume, or "". That writer
// is being stopped, but may still acknowledge writes. A worker orders only its own tasks.
func (c *cluster) supersededWriter(v *clusterpb.Volume) string {
	if len(v.GetCopies()) == 0 {
		return ""
	}
	for _, u := range c.uses.of(v.GetId()) {
		if n := u.host.node; volume.Superseded(v, n.GetId()) && !lifecycle.Down(n) && writes(u.task, n, v.GetId()) && c.follows(u.task, v.GetId()) {
			return fmt.Sprintf("waiting for task %s on node %s to stop: it uses a superseded copy of volume %s", pod.ShortName(u.task), hostname(u.host), v.GetId())
		}
	}
	return ""
}

func writesStorage(t *clusterpb.Task) bool {
	return slices.ContainsFunc(pod.Mounts(t.GetSpec()), func(m *clusterpb.Mount) bool {
		return !m.GetReadOnly() && (m.GetBind() != nil || m.GetVolume() != nil)
	})
}
