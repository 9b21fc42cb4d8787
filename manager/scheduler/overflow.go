package scheduler

import (
	"slices"
	"time"

	"github.com/muster/muster/manager/allocator"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// overflow retries the group's tasks that come from a drained node, with the per-node maximum
// raised by one. Otherwise a service with a replica on every node would block every drain. Package
// rebalance moves these tasks when capacity is available again.
func (c *cluster) overflow(s *state.State, g *group, free *allocator.Pass, now time.Time) []*raftpb.Change {
	if len(g.unplaced) == 0 || g.rejections[tooMany] == 0 || sharesNode(g.spec) {
		return nil
	}
	drained := make(map[uint32]bool) // slots
	for t := range s.TasksOf(g.service) {
		if n, _ := s.Node(t.GetNodeId()); n.GetSpec().GetAvailability() == clusterpb.NodeSpec_AVAILABILITY_DRAIN {
			drained[t.GetSlot()] = true
		}
	}
	relaxed := *g
	relaxed.maxPerNode++
	relaxed.tasks, relaxed.unplaced, relaxed.tree, relaxed.rejections = nil, nil, nil, make(map[reason]int)
	var others []*unplacedTask
	for _, u := range g.unplaced {
		if drained[u.task.GetSlot()] {
			relaxed.tasks = append(relaxed.tasks, u.task)
		} else {
			others = append(others, u)
		}
	}
	changes := c.place(&relaxed, free, now)
	g.unplaced, g.reasonDeferred = slices.Concat(others, relaxed.unplaced), relaxed.reasonDeferred
	return changes
}

// sharesNode reports whether two tasks on one node would use the same files, devices or namespaces. In
// that case the per-node maximum must not be exceeded, because it prevents conflicts between the tasks.
func sharesNode(t *clusterpb.TaskSpec) bool {
	written := func(m *clusterpb.Mount) bool {
		return !m.GetReadOnly() && (m.GetBind() != nil || m.GetVolume().GetVolume().GetName() != "")
	}
	return len(spec.HostNamespaces(t)) > 0 || slices.ContainsFunc(t.GetContainers(), func(c *clusterpb.ContainerSpec) bool {
		return c.GetPrivileged() || len(c.GetDevices()) > 0 || slices.ContainsFunc(c.GetMounts(), written)
	})
}
