package scheduler

import (
	"github.com/muster/muster/internal/finding/reachability"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// tunnelLevel ranks a node by how well its peers would reach the group's tasks.
func (g *group) tunnelLevel(h *host) reachability.Level { return g.paths.Level(h.node.GetId()) }

// stayReachable returns the node of the task's predecessor, if that node can take the task and its tunnel is no worse
// than that of the best candidate. The clients that reach the service now then still reach it. Otherwise it returns nil.
func (g *group) stayReachable(t *clusterpb.Task, c *cluster, best *host) *host {
	old, _ := c.task(t.GetPredecessor())
	h := c.byID[old.GetNodeId()]
	switch {
	case h == nil || g.tunnelLevel(h) > g.tunnelLevel(best) || g.failures[h] >= c.failureLimit:
		return nil
	case g.rejectionReason(h) == "":
		return h
	}
	return g.inherit(t, c)
}

// strands returns why a task must wait instead of taking over from its predecessor on h, or "". Unlike an assigned
// task, a pending one can still get a better node.
func (g *group) strands(t *clusterpb.Task, c *cluster, h *host) string {
	if g.tunnelLevel(h) == reachability.Open {
		return ""
	}
	svc, _ := c.service(g.service)
	old, _ := c.task(t.GetPredecessor())
	return g.paths.Strands(svc, old, h.node.GetId())
}

// describeTunnel returns the state of a node's tunnel, or "" if the group's tasks are reachable there.
func (g *group) describeTunnel(h *host) string {
	switch g.tunnelLevel(h) {
	case reachability.Closed:
		return "its tunnel is closed"
	case reachability.Suspect:
		return "the tunnel between it and another node is closed"
	case reachability.Open:
	}
	return ""
}
