package scheduler

import (
	"fmt"
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// home returns the node that has the volumes of a task, nil when none has, or why it
// has to wait. Volumes that several tasks of a service share are on each node's disk
// anew, and those of a file server are everywhere: they bind no task to a node, unless
// their scope says so.
func (c *cluster) home(t *clusterpb.Task) (at *host, why string) {
	node, global := c.uses.state.Node(t.GetSlotNodeId())
	names := spec.VolumesOf(t, node)
	if len(names) == 0 {
		return nil, ""
	}
	svc, _ := c.service(t.GetServiceId())
	own, first := spec.OwnVolumes(t, svc.GetSpec().GetReplicated().GetReplicas()), ""
	for _, name := range names {
		v, _ := c.volume(name)
		if why := c.denial(t, node, v); why != "" {
			return nil, why
		}
		if (global || !slices.Contains(own, name)) && !volume.SingleNode(v) && !volume.Moving(v.GetMove()) {
			continue
		}
		h := c.locate(t, name, v)
		switch {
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

// locate returns the node that a volume ties a task to, or nil: the one on whose disk
// the task's service used it last, or else anybody did; the one that is about to make it;
// or for a file server's volume of scope single the one where it is in use.
func (c *cluster) locate(t *clusterpb.Task, name string, v *clusterpb.Volume) *host {
	holders := state.VolumeHolders(c.uses.state, name)
	if len(holders) > 1 {
		// A namesake on another node may be newer, but does not have the service's data.
		if n, _ := c.uses.state.Node(c.uses.lastBy(t.GetServiceId(), name).GetNodeId()); slices.Contains(holders, n) {
			holders = slices.Insert(holders, 0, n)
		}
	}
	for _, n := range holders {
		if !volume.IsExternal(volume.On(n, name).GetSpec()) {
			return c.byID[n.GetId()]
		}
	}
	unmade := len(holders) == 0 && !volume.IsExternal(v.GetSpec())
	for _, u := range c.uses.of(name) {
		if volume.SingleNode(v) || unmade && lifecycle.Wanted(u.task) {
			return u.host
		}
	}
	return nil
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

// atHome returns the node where a task's volumes are, nil when it can be any, or why it
// waits for that.
func (g *group) atHome(t *clusterpb.Task, c *cluster) (h *host, waits string) {
	if h, waits = c.home(t); h != nil {
		waits = g.comesHome(t, h, c)
	}
	return h, waits
}

// comesHome tells why a task cannot be placed where its volumes are, or "". What its
// predecessor holds there it may count on, as it waits for its end.
func (g *group) comesHome(t *clusterpb.Task, h *host, c *cluster) string {
	why := g.refuses(h)
	if why == "" || why != notReady && g.mismatches(h) == "" && g.inherit(t, c) == h {
		return ""
	}
	if why == notReady {
		return g.whereabouts(t, h) + ", which " + unready(h.node)
	}
	return g.whereabouts(t, h) + ": " + g.words(why, h)
}

func (g *group) whereabouts(t *clusterpb.Task, h *host) string {
	return fmt.Sprintf("its volume %s is on node %s", strings.Join(g.volumesOn(t, h), ", "), hostname(h))
}

// volumesOn returns those volumes of a task that a node has; all if it has yet to make them.
func (g *group) volumesOn(t *clusterpb.Task, h *host) []string {
	all := spec.VolumesOf(t, nil)
	if held := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return volume.On(h.node, name) == nil }); len(held) > 0 {
		return held
	}
	return all
}
