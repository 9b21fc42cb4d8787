package scheduler

import (
	"cmp"
	"slices"
	"time"

	"github.com/muster/muster/internal/finding/reachability"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

// Moves returns, in order, up to limit moves that rebalance a replicated service. Each move takes a serving task to a
// node that placement strictly prefers, so the sequence terminates and no move undoes an earlier one.
func Moves(s *state.State, svc *clusterpb.Service, limit int, now time.Time) (moves []*controlpb.PlannedMove) {
	b := newBalance(s, svc, now)
	for len(moves) < limit {
		from, to := b.next()
		if from == nil {
			break
		}
		t := b.move(from, to)
		moves = append(moves, &controlpb.PlannedMove{Slot: t.GetSlot(), TaskId: t.GetId(), FromNodeId: t.GetNodeId(), ToNodeId: to.host.node.GetId()})
	}
	return moves
}

// balance is how the tasks of one service are distributed.
type balance struct {
	group     *group
	nodeLoads []*nodeLoad
	domains   []*domain // parents before children, so the cluster is first
}

// domain is the cluster, or the nodes that share values of spread labels: a zone,
// a rack in a zone.
type domain struct {
	copies int
	within map[string]*domain
	// heaviest is the most loaded node with a movable task; lightest is the least loaded node that has capacity.
	heaviest, lightest *nodeLoad
}

// nodeLoad is a node's state during a rebalance.
type nodeLoad struct {
	candidate
	domains []*domain         // enclosing domains, widest first
	movable []*clusterpb.Task // by slot
	open    bool              // it can take a task
}

func newBalance(s *state.State, svc *clusterpb.Service, now time.Time) *balance {
	g := newGroup(slot.Current(svc).Task("", slot.Slot{}, now))
	c := newCluster(s, []*group{g}, now)
	b := &balance{group: g, domains: []*domain{{within: make(map[string]*domain)}}}
	movable := c.movable(svc, slot.Group(s.TasksOf(svc.GetId())))
	for _, h := range c.hosts {
		at := &nodeLoad{candidate: c.newCandidate(g, h), domains: b.domainsOf(h), movable: movable[h]}
		at.open = b.accepts(at)
		for _, d := range at.domains {
			d.copies += at.copies
		}
		b.nodeLoads = append(b.nodeLoads, at)
	}
	return b
}

// movable returns, by node, the serving tasks that are alone in their slots. It excludes tasks
// bound to a volume, its topology or their own bind mount, and tasks on a paused node. It also excludes the service's
// only serving task if that task would have to stop before its replacement starts.
func (c *cluster) movable(svc *clusterpb.Service, slots []slot.Slot) map[*host][]*clusterpb.Task {
	slots = slices.DeleteFunc(slots, func(s slot.Slot) bool { return s.Serving() == nil })
	if len(slots) == 1 && !slot.Overlaps(svc) {
		return nil
	}
	tasks := make(map[*host][]*clusterpb.Task)
	for _, s := range slots {
		t := s.Serving()
		if _, tied := withTopology(c.uses.state, t); tied != "" || c.ownsLocalData(t) {
			continue
		}
		home, waits := c.home(t)
		if h := c.byID[t.GetNodeId()]; h != nil && lifecycle.TakesTasks(h.node) && len(s.Wanted()) == 1 && home == nil && waits == "" {
			tasks[h] = append(tasks[h], t)
		}
	}
	return tasks
}

// domainsOf returns the domains that a node is in, creating them as needed.
func (b *balance) domainsOf(h *host) []*domain {
	path := []*domain{b.domains[0]}
	for i, key := range b.group.spread {
		value := constraint.Attribute(h.node, key)
		if path[i].within[value] == nil {
			path[i].within[value] = &domain{within: make(map[string]*domain)}
			b.domains = append(b.domains, path[i].within[value])
		}
		path = append(path, path[i].within[value])
	}
	return path
}

// compare orders two nodes by load, as placement does. The "taken" argument is the number of tasks to subtract from s
// first.
func (s *nodeLoad) compare(o *nodeLoad, taken int) int {
	return cmp.Or(s.compareCopies(o, taken), cmp.Compare(s.host.tasks-taken, o.host.tasks))
}

// compareCopies is like compare, but ignores the tasks of other services.
func (s *nodeLoad) compareCopies(o *nodeLoad, taken int) int {
	for i, d := range s.domains {
		if order := cmp.Compare(d.copies-taken, o.domains[i].copies); d != o.domains[i] && order != 0 {
			return order
		}
	}
	return cmp.Compare(s.copies-s.affinityWeight-taken, o.copies-o.affinityWeight)
}

// next returns the source and destination of the next move, or nil. A node above the service's
// per-node maximum is chosen as the source first, regardless of load.
func (b *balance) next() (from, to *nodeLoad) {
	b.weigh()
	if to = b.domains[0].lightest; to == nil {
		return nil, nil
	}
	limit := b.group.maxPerNode
	for _, s := range b.nodeLoads {
		if limit > 0 && s.copies > limit && len(s.movable) > 0 {
			return s, to
		}
	}
	for _, d := range b.domains {
		if d.heaviest != nil && d.lightest != nil && d.heaviest.compare(d.lightest, 1) > 0 {
			return d.heaviest, d.lightest
		}
	}
	return nil, nil
}

// weigh finds the heaviest and the lightest node of each domain.
func (b *balance) weigh() {
	for _, d := range b.domains {
		d.heaviest, d.lightest = nil, nil
	}
	for _, s := range b.nodeLoads {
		for _, d := range s.domains {
			if len(s.movable) > 0 && (d.heaviest == nil || s.compare(d.heaviest, 0) > 0) {
				d.heaviest = s
			}
			if s.open && (d.lightest == nil || s.compare(d.lightest, 0) < 0) {
				d.lightest = s
			}
		}
	}
}

// move accounts for moving a task between two nodes and returns the task. The task's reservations count on both nodes,
// because the next move does not wait for the old task to stop.
func (b *balance) move(from, to *nodeLoad) *clusterpb.Task {
	t := from.movable[0]
	from.movable = from.movable[1:]
	from.host.tasks--
	to.host.take(t)
	b.count(from, -1)
	b.count(to, 1)
	return t
}

// count adjusts the number of the service's tasks on a node.
func (b *balance) count(s *nodeLoad, copies int) {
	s.copies += copies
	b.group.copies[s.host] += copies
	for _, d := range s.domains {
		d.copies += copies
	}
	s.open = b.accepts(s)
}

// accepts reports whether a task may move to a node. A node of last resort is never a destination.
func (b *balance) accepts(s *nodeLoad) bool {
	return !s.failing && !s.host.lowOnDisk && b.group.tunnelLevel(s.host) == reachability.Open && b.group.rejectionReason(s.host) == ""
}

// destination returns the node that a rebalance chose for the task. A move never preempts, so if the task does not
// fit there, the second result is the reason why the task must wait. Both results are empty if the task may run
// anywhere. That is the case if it is not part of a move, or if it does not fit on the chosen node and its predecessor
// has stopped or is being stopped. A bare Pod always waits for its node.
func (g *group) destination(t *clusterpb.Task, c *cluster) (h *host, waits pendingReason) {
	if t.GetMoveTo() == "" {
		return nil, pendingReason{}
	}
	cause := notReady
	if h = c.byID[t.GetMoveTo()]; h != nil {
		cause = g.rejectionReason(h)
	}
	if cause == "" || g.resumes && g.inherit(t, c) != nil {
		return h, pendingReason{}
	}
	if old, ok := c.task(t.GetPredecessor()); g.resumes || ok && lifecycle.Wanted(old) {
		return nil, g.explain(map[reason]int{cause: 1})
	}
	return nil, pendingReason{}
}
