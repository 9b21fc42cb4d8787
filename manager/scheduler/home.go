package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// home returns the node that has a task's volumes, or nil if no node has them. If the task must wait, it returns the
// reason. Two kinds of volume do not bind a task to a node, unless their scope limits them to a single node. The
// first is a volume that several tasks of a service share, because it exists separately on each node. The second is a
// volume on a file server, because it is available everywhere.
func (c *cluster) home(t *clusterpb.Task) (at *host, cause string) {
	if cause := c.scopes.Blocked(t); cause != "" {
		return nil, cause
	}
	node, global := c.uses.state.Node(t.GetSlotNodeId())
	names := spec.VolumesOf(t, node)
	if len(names) == 0 {
		return nil, ""
	}
	first := ""
	for _, name := range names {
		v, _ := c.volume(name)
		if cause := c.volumeBlocked(t, node, v); cause != "" {
			return nil, cause
		}
		if !c.follows(t, name) && !volume.Moving(v.GetMove()) {
			if cause := cmp.Or(c.onlyCopyMissing(t, node, v), c.lostWithCluster(name)); cause != "" {
				return nil, cause
			}
			continue
		}
		h, cause := c.locate(t, node, name, v)
		switch {
		case cause != "":
			return nil, cause
		case h == nil || h == at:
		case global && h.node != node:
			return nil, fmt.Sprintf("its volume %s is on node %s", name, hostname(h))
		case at == nil:
			at, first = h, name
		default:
			return nil, fmt.Sprintf("its volume %s is on node %s, and its volume %s on node %s", first, hostname(at), name, hostname(h))
		}
	}
	return at, ""
}

// locate returns the node that a volume binds a task to, or the reason why the task must wait. The "on" argument is
// the node of a global task, or nil. A volume without data binds the task to the node where a writer is about to
// create it. If such a volume has scope "single", the task is bound to the node where the volume is in use.
func (c *cluster) locate(t *clusterpb.Task, on *clusterpb.Node, name string, v *clusterpb.Volume) (at *host, cause string) {
	if cause := c.supersededWriter(v); cause != "" {
		return nil, cause
	}
	if copies := state.VolumeCopies(c.uses.state, name); len(copies) > 0 {
		switch current := c.currentCopy(t, name, copies); {
		case current == nil:
			return nil, c.ambiguous(name, copies)
		case current.GetMissing():
			return nil, c.missing(name, current)
		default:
			return c.byID[current.GetNodeId()], ""
		}
	}
	unwritten, external := c.unwrittenCopies(name, v)
	// Bind the task to the only copy, although no task has written to that copy. The copy may still have data: the
	// host's root user may have populated a volume that tasks only mount read-only.
	if len(unwritten) == 1 && (volume.Moving(v.GetMove()) || !writes(t, on, name)) {
		return unwritten[0], ""
	}
	for _, u := range c.uses.of(name) {
		if volume.SingleNode(v) || !external && u.isWriter(name) && !volume.Superseded(v, u.host.node.GetId()) {
			return u.host, ""
		}
	}
	return nil, ""
}

func (c *cluster) holders(name string) string {
	var names []string
	for _, h := range c.hosts {
		if volume.On(h.node, name) != nil {
			names = append(names, hostname(h))
		}
	}
	slices.Sort(names)
	return "node " + strings.Join(names, ", ") + " still has it"
}

func hostname(h *host) string { return lifecycle.NodeName(h.node) }

// requiredNode returns the node with a task's volumes, or nil if the task can run anywhere. If the task must
// wait, the second result is the reason.
func (g *group) requiredNode(t *clusterpb.Task, c *cluster) (h *host, waits string) {
	if h, waits = c.home(t); h != nil {
		waits = g.checkHomeNode(t, h, c)
	}
	return h, waits
}

// checkHomeNode returns the reason why a task cannot be placed on the node with its volumes, or "". The task can
// reuse its predecessor's reservations there, because the task waits for the predecessor to exit.
func (g *group) checkHomeNode(t *clusterpb.Task, h *host, c *cluster) string {
	cause := g.rejectionReason(h)
	if cause == "" || cause != notReady && g.staticMismatch(h) == "" && g.inherit(t, c) == h {
		return ""
	}
	if cause == notReady {
		return g.describeHome(t, h) + ", which " + describeUnready(h.node)
	}
	return g.describeHome(t, h) + ": " + g.describeReason(cause, h)
}

func (g *group) describeHome(t *clusterpb.Task, h *host) string {
	return fmt.Sprintf("its volume %s is on node %s", strings.Join(g.volumesOn(t, h), ", "), hostname(h))
}

// volumesOn returns the task's volumes that exist on a node, or all of the task's volumes if none exists there yet.
func (g *group) volumesOn(t *clusterpb.Task, h *host) []string {
	all := spec.VolumesOf(t, nil)
	if present := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return volume.On(h.node, name) == nil }); len(present) > 0 {
		return present
	}
	return all
}
