package scheduler

import (
	"cmp"
	"slices"
	"strings"

	"github.com/muster/muster/internal/finding/reachability"
	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/manager/internal/volume/split"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// group contains the pending tasks of one service and spec_version. They are equivalent for
// scheduling.
type group struct {
	service  string
	version  uint64
	priority int32
	// failovers counts the tasks that a failover has bound to a node.
	failovers int
	tasks     []*clusterpb.Task // by slot

	sample      *clusterpb.Task // any of the tasks
	spec        *clusterpb.TaskSpec
	images      []*clusterpb.ResolvedImage
	ports       []port.Key
	constraints []constraint.Constraint
	broken      error    // parse error of the constraints
	spread      []string // see constraint.SpreadLevels
	tolerated   []constraint.Toleration
	affinities  []affinity
	maxPerNode  int                 // 0 is no limit
	volumes     []*clusterpb.Volume // volumes with a required or preferred topology
	standbys    []string            // see standbyNodes
	superseded  []string            // IDs of the nodes with a superseded copy of a volume
	// global is set for a global service. resumes is set for a bare Pod that was scheduled before, and to which the
	// placement rules therefore no longer apply.
	global, resumes bool

	copies   map[*host]int // the service's tasks that should run; shared by its groups; set by newCluster
	failures map[*host]int // recent failures of this spec
	// paths is the zero value if the tasks need no tunnel. Set by newCluster.
	paths reachability.Paths
	// neighborhood contains the tasks that attract or repel the group's tasks. newCluster fills it.
	neighborhood *neighborhood

	quota *quota // shared with other groups
	tree  *branch
	// dataCursor counts the nodes with a storage's data that were ruled out for the rest of the pass.
	dataCursor map[split.Storage]int
	// rejections counts nodes by the reason why they cannot take a task.
	rejections map[reason]int
	// unplaced are the tasks that no node took.
	unplaced []*unplacedTask
	// reasonDeferred is set if an update of a pending reason was deferred because the previous update is too recent.
	reasonDeferred bool
	// recordsCodes is set if the state format has TaskStatus.reason, and recordsRejections if it has TaskStatus.rejections.
	recordsCodes, recordsRejections bool
}

// unplacedTask is a task that currently fits on no node.
type unplacedTask struct {
	task   *clusterpb.Task
	only   *host // the node that it is bound to, if any
	reason pendingReason
	// nominated is set if the task has a reservation on capacity that stopping tasks are about to free.
	nominated bool
}

// affinity is a node affinity or an affinity to the tasks of a service.
type affinity struct {
	constraint.Affinity

	copies map[*host]int // task counts of the referenced service; nil if there is no such service
}

func (a affinity) metBy(h *host) bool {
	if a.Service() != "" {
		return (a.copies[h] > 0) != a.Not
	}
	return a.Match(h.node)
}

type groupKey struct {
	service    string
	version    uint64
	volumes    string
	superseded string
	standbys   string
}

// pendingGroups groups the tasks that have no node. The groups are ordered by priority and then by their oldest task,
// except that the tasks of a failover come first within their priority.
func pendingGroups(s *state.State) []*group {
	byKey := make(map[groupKey]*group)
	var groups []*group
	for t := range s.UnassignedTasks() {
		volumes, names := withTopology(s, t)
		superseded, standbys := supersededOn(s, t), standbyNodes(s, t)
		k := groupKey{t.GetServiceId(), t.GetSpecVersion(), names, strings.Join(superseded, " "), strings.Join(standbys, " ")}
		g := byKey[k]
		if g == nil {
			g = newGroup(t)
			g.priority = priorityOf(s, t)
			svc, _ := s.Service(t.GetServiceId())
			g.resumes = t.GetMoveTo() != "" && kubepod.IsBare(svc)
			byKey[k], g.volumes, g.superseded, g.standbys = g, volumes, superseded, standbys
			groups = append(groups, g)
		}
		g.tasks = append(g.tasks, t)
		if hasFailedOver(s, t) {
			g.failovers++
		}
	}
	for _, g := range groups {
		slices.SortFunc(g.tasks, func(a, b *clusterpb.Task) int {
			return cmp.Or(cmp.Compare(a.GetSlot(), b.GetSlot()), cmp.Compare(a.GetId(), b.GetId()))
		})
	}
	slices.SortStableFunc(groups, func(a, b *group) int {
		return cmp.Or(cmp.Compare(b.priority, a.priority), cmp.Compare(b.failovers, a.failovers),
			a.oldest().Compare(b.oldest()), cmp.Compare(a.service, b.service), cmp.Compare(a.version, b.version))
	})
	return groups
}

// priorityOf returns the current priority of the task's service.
func priorityOf(s *state.State, t *clusterpb.Task) int32 {
	svc, _ := s.Service(t.GetServiceId())
	return svc.GetSpec().GetPriority()
}

// byPriority splits ordered groups into runs of the same priority.
func byPriority(groups []*group) (levels [][]*group) {
	for i, g := range groups {
		if i == 0 || g.priority != groups[i-1].priority {
			levels = append(levels, nil)
		}
		levels[len(levels)-1] = append(levels[len(levels)-1], g)
	}
	return levels
}

func newGroup(t *clusterpb.Task) *group {
	g := &group{
		sample: t, service: t.GetServiceId(), version: t.GetSpecVersion(), spec: t.GetSpec(), images: t.GetImages(),
		tolerated:  constraint.Tolerations(t.GetSpec().GetPlacement()),
		maxPerNode: int(t.GetSpec().GetPlacement().GetMaxPerNode()),
		failures:   make(map[*host]int), rejections: make(map[reason]int), dataCursor: make(map[split.Storage]int),
		neighborhood: newNeighborhood(t), global: t.GetSlotNodeId() != "",
	}
	for _, p := range t.GetPorts() {
		if port.IsFixedOnHost(p) {
			g.ports = append(g.ports, port.Of(p))
		}
	}
	g.spread = constraint.SpreadLevels(t.GetSpec().GetPlacement().GetSpread())
	g.constraints, g.broken = constraint.ParseAll(t.GetSpec().GetPlacement().GetConstraints())
	for _, text := range t.GetSpec().GetPlacement().GetAffinities() {
		if a, err := constraint.ParseAffinity(text); err == nil { // an invalid affinity does not block scheduling
			g.affinities = append(g.affinities, affinity{Affinity: a})
		}
	}
	return g
}

// affinityWeight returns the total weight of the affinities that a node satisfies. A weight of 1
// offsets one task of the service on that node.
func (g *group) affinityWeight(h *host) (sum int) {
	for _, a := range g.affinities {
		if a.metBy(h) {
			sum += a.Weight
		}
	}
	for _, v := range g.volumes {
		sum += preferenceWeight * volume.Preference(v, h.node)
	}
	for _, p := range g.spec.GetPlacement().GetPreferredNodes() {
		if constraint.Selects(p.GetSelector(), h.node) {
			sum += int(p.GetWeight())
		}
	}
	return sum + g.neighborhood.weight(h.node) - g.standbyPenalty(h)
}

// choose returns the best node for the task, or nil if there is none. A task of a global service is bound to its node
// from the start. If that node cannot take the task, the second result is the reason.
func (g *group) choose(t *clusterpb.Task, c *cluster) (h *host, waits pendingReason) {
	if h, waits = g.destination(t, c); h != nil || waits.text != "" {
		return h, waits
	}
	if t.GetSlotNodeId() == "" {
		if h, _ = g.nodeWithData(t, c); h == nil {
			h = g.nodeWithPeers(t, c)
		}
		if h != nil {
			if len(g.unplaced) == 0 { // the tree counts only its own choices, so rebuild it unless it is exhausted
				g.tree, g.rejections = nil, make(map[reason]int)
			}
			return h, pendingReason{}
		}
		if h = g.nodeWithReaders(t, c); h != nil {
			return h, pendingReason{}
		}
		return g.pick(t, c), pendingReason{}
	}
	cause := notReady // the node is gone, so the slot is about to be removed
	if h = c.byID[t.GetSlotNodeId()]; h != nil {
		cause = g.rejectionReason(h)
	}
	if cause == "" || g.inherit(t, c) != nil {
		return h, pendingReason{}
	}
	return h, g.explain(map[reason]int{cause: 1})
}

// pick returns the best node for the task, or nil. It filters the nodes in the order of their rank, and stops at the
// first eligible node. A rejected node stays rejected for the rest of the pass, because free capacity only
// shrinks.
func (g *group) pick(t *clusterpb.Task, c *cluster) *host {
	if g.tree == nil {
		g.tree = c.buildTree(g, func(*host) bool { return true })
	}
	h := g.tree.next(g.admit)
	switch {
	case h != nil && g.tunnelLevel(h) != reachability.Open:
		return cmp.Or(g.stayReachable(t, c, h), h)
	case h == nil || h.lowOnDisk && c.predecessorHasSpace(t):
		return cmp.Or(g.inherit(t, c), h)
	}
	return h
}

// predecessorHasSpace reports whether the task replaces a task on a node that is not low on disk space.
func (c *cluster) predecessorHasSpace(t *clusterpb.Task) bool {
	old, _ := c.task(t.GetPredecessor())
	h := c.byID[old.GetNodeId()]
	return h != nil && !h.lowOnDisk
}

// admit reports whether a node passes the filters, and counts the reason if it does not.
func (g *group) admit(h *host) bool {
	cause := g.rejectionReason(h)
	if cause != "" {
		g.rejections[cause]++
	}
	return cause == ""
}

// inherit places a held task on its predecessor's node when no other node has capacity. The task
// does not start until the predecessor has stopped, so it can reuse the predecessor's reservations.
// A predecessor that has already exited has no reservations to reuse.
func (g *group) inherit(t *clusterpb.Task, c *cluster) *host {
	if !t.GetHold() {
		return nil
	}
	old, ok := c.task(t.GetPredecessor())
	if !ok || lifecycle.Ended(old.GetStatus().GetState()) {
		return nil
	}
	h := c.byID[old.GetNodeId()]
	if h == nil || g.staticMismatch(h) != "" {
		return nil
	}
	h.release(old)
	if g.capacityShortfall(h) == "" {
		h.stopping = slices.DeleteFunc(h.stopping, func(s *clusterpb.Task) bool { return s == old })
		return h // t takes over the reservations of old
	}
	h.reserve(old)
	return nil
}

// placed records that the most recently picked node received a task.
func (g *group) placed(h *host) {
	g.copies[h]++
	if g.tree != nil {
		// Drop the ineligible nodes that rank above h, so that the tree counts the placement.
		g.tree.next(func(other *host) bool { return other == h || g.admit(other) })
		g.tree.placed(h)
	}
}
