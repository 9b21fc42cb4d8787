package scheduler

import (
	"cmp"
	"slices"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// Obstacle describes why a task cannot be placed.
type Obstacle struct {
	// Cause is NOT_PLACED if a node could take the task.
	Cause whypb.Cause
	// Text describes the obstacle if the obstacle is unrelated to node selection. Otherwise it is empty.
	Text string
	// Nodes are the candidate nodes with all their rejection reasons. The closest match is first.
	Nodes []*controlpb.NodeVerdict
}

// ObstacleOf explains why a task has no node. The cause comes from the closest matching node: if 99 nodes are missing
// a label and the only node with the label is short of memory, the cause is memory.
func ObstacleOf(s *state.State, t *clusterpb.Task, now time.Time) Obstacle {
	svc, _ := s.Service(t.GetServiceId())
	if o := gate(s, svc)(t); o.Text != "" {
		return o
	}
	g := newGroup(t)
	g.volumes, _ = withTopology(s, t)
	g.superseded = supersededOn(s, t)
	c := newCluster(s, []*group{g}, now)
	c.reserveForFailovers(s, now)
	home, waits := g.requiredNode(t, c)
	if home == nil && waits != "" {
		return Obstacle{Cause: whypb.Cause_CAUSE_VOLUME_UNAVAILABLE, Text: waits}
	}
	hosts := c.hosts
	if only := cmp.Or(home, c.byID[t.GetSlotNodeId()], c.byID[t.GetMoveTo()]); only != nil {
		hosts = []*host{only}
	}
	slices.SortFunc(hosts, func(a, b *host) int {
		da, _ := g.distance(a)
		db, _ := g.distance(b)
		return cmp.Or(cmp.Compare(da, db), cmp.Compare(hostname(a), hostname(b)))
	})
	o := Obstacle{Cause: whypb.Cause_CAUSE_NO_NODE_AVAILABLE, Text: waits}
	for _, h := range hosts {
		o.Nodes = append(o.Nodes, &controlpb.NodeVerdict{NodeId: h.node.GetId(), Hostname: hostname(h), Why: g.rejectionReasons(h)})
	}
	if waits != "" {
		o.Cause = whypb.Cause_CAUSE_VOLUME_ELSEWHERE
	} else if len(hosts) > 0 {
		_, o.Cause = g.distance(hosts[0])
	}
	return o
}

// distance ranks how far a node is from accepting a task of the group, and returns the cause. An unavailable node
// with no other problem ranks closer than a full node.
func (g *group) distance(h *host) (int, whypb.Cause) {
	switch shortfall := g.capacityShortfall(h); {
	case suitable(g, h) != "" || neighbors(g, h) != "":
		return 4, whypb.Cause_CAUSE_NO_NODE_FITS
	case shortfall == portInUse:
		return 2, whypb.Cause_CAUSE_PORT_TAKEN
	case shortfall != "":
		return 3, whypb.Cause_CAUSE_NO_CAPACITY
	case ready(g, h) != "":
		return 1, whypb.Cause_CAUSE_NO_NODE_AVAILABLE
	}
	return 0, whypb.Cause_CAUSE_NOT_PLACED
}
