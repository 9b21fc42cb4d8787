package scheduler

import (
	"cmp"
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// group is the waiting tasks of one service and spec_version: all alike.
type group struct {
	service  string
	version  uint64
	priority int32
	tasks    []*clusterpb.Task // by slot

	spec        *clusterpb.TaskSpec
	images      []*clusterpb.ResolvedImage
	ports       []port.Key
	constraints []constraint.Constraint
	broken      error // why the constraints cannot be read
	tolerated   []constraint.Toleration
	affinities  []affinity
	maxPerNode  int                 // 0 is no limit
	volumes     []*clusterpb.Volume // those with a topology
	superseded  []string            // IDs of the nodes with a superseded copy of a volume

	copies   map[*host]int // wanted tasks of the service, shared by its groups; of survey
	failures map[*host]int // recent failures of this spec

	tree *branch
	// refused counts nodes by the reason why they cannot take a task.
	refused map[reason]int
	// unplaced are the tasks that no node took.
	unplaced []*unplaced
	// unsettled: a reason was not written since another was only just now.
	unsettled bool
}

// unplaced is a task that no node takes as things are.
type unplaced struct {
	task *clusterpb.Task
	only *host // the node that it is bound to, if any
	why  string
	// nominated: room that is being freed is kept for it.
	nominated bool
}

// affinity is one to nodes, or to those that have tasks of a service.
type affinity struct {
	constraint.Affinity

	copies map[*host]int // of that service; nil when there is none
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
}

// waiting returns the tasks without a node in groups, ordered by priority and then
// by their oldest task.
func waiting(s *state.State) []*group {
	byKey := make(map[groupKey]*group)
	var groups []*group
	for t := range s.UnassignedTasks() {
		volumes, names := withTopology(s, t)
		superseded := supersededOn(s, t)
		k := groupKey{t.GetServiceId(), t.GetSpecVersion(), names, strings.Join(superseded, " ")}
		g := byKey[k]
		if g == nil {
			g = newGroup(t)
			g.priority = priorityOf(s, t)
			byKey[k], g.volumes, g.superseded = g, volumes, superseded
			groups = append(groups, g)
		}
		g.tasks = append(g.tasks, t)
	}
	for _, g := range groups {
		slices.SortFunc(g.tasks, func(a, b *clusterpb.Task) int {
			return cmp.Or(cmp.Compare(a.GetSlot(), b.GetSlot()), cmp.Compare(a.GetId(), b.GetId()))
		})
	}
	slices.SortStableFunc(groups, func(a, b *group) int {
		return cmp.Or(cmp.Compare(b.priority, a.priority), oldest(a).Compare(oldest(b)), cmp.Compare(a.service, b.service), cmp.Compare(a.version, b.version))
	})
	return groups
}

// priorityOf is the present priority of the task's service.
func priorityOf(s *state.State, t *clusterpb.Task) int32 {
	svc, _ := s.Service(t.GetServiceId())
	return svc.GetSpec().GetPriority()
}

// byPriority cuts ordered groups into runs of the same priority.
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
		service: t.GetServiceId(), version: t.GetSpecVersion(), spec: t.GetSpec(), images: t.GetImages(),
		tolerated:  constraint.Tolerations(t.GetSpec().GetPlacement()),
		maxPerNode: int(t.GetSpec().GetPlacement().GetMaxPerNode()),
		failures:   make(map[*host]int), refused: make(map[reason]int),
	}
	for _, p := range t.GetPorts() {
		if port.IsFixedOnHost(p) {
			g.ports = append(g.ports, port.Of(p))
		}
	}
	g.constraints, g.broken = constraint.ParseAll(t.GetSpec().GetPlacement().GetConstraints())
	for _, text := range t.GetSpec().GetPlacement().GetAffinities() {
		if a, err := constraint.ParseAffinity(text); err == nil { // one that cannot be read is no reason to wait
			g.affinities = append(g.affinities, affinity{Affinity: a})
		}
	}
	return g
}

// pull is how many tasks of the service the affinities are worth that a node meets.
func (g *group) pull(h *host) (sum int) {
	for _, a := range g.affinities {
		if a.metBy(h) {
			sum += a.Weight
		}
	}
	for _, v := range g.volumes {
		sum += preferenceWeight * volume.Preference(v, h.node)
	}
	return sum
}

// choose returns the node for the task: the best one, or nil when there is none.
// A task of a global service has its node from the start, which may not take it
// for the reason returned.
func (g *group) choose(t *clusterpb.Task, c *cluster) (h *host, waits string) {
	if h, waits = g.destination(t, c); h != nil || waits != "" {
		return h, waits
	}
	if t.GetSlotNodeId() == "" {
		if h = g.besideReaders(t, c); h != nil {
			return h, ""
		}
		if g.tree == nil {
			g.judge(c)
		}
		return g.pick(t, c), ""
	}
	why := notReady // without a node, its slot is about to go
	if h = c.byID[t.GetSlotNodeId()]; h != nil {
		why = g.refuses(h)
	}
	if why == "" || g.inherit(t, c) != nil {
		return h, ""
	}
	return h, g.explain(map[reason]int{why: 1})
}

// judge runs every node through the filters and arranges those that pass.
func (g *group) judge(c *cluster) {
	g.tree = c.arrange(g, func(h *host) bool {
		why := g.refuses(h)
		if why != "" {
			g.refused[why]++
		}
		return why == ""
	})
}

// pick returns the best node for the task, or nil. What a node cannot take it
// will not take later in this pass, for what is free only shrinks.
func (g *group) pick(t *clusterpb.Task, c *cluster) *host {
	for {
		s := g.tree.best()
		if s == nil {
			return g.inherit(t, c)
		}
		// Other groups took from this node since it was judged.
		why := g.lacks(s.host)
		if why == "" {
			return s.host
		}
		g.refused[why]++
		g.tree.drop()
	}
}

// inherit places a held task on its predecessor's node when there is room
// nowhere else: it is not started before the other has stopped, so it may
// count on what that one holds. One that has ended holds nothing any more.
func (g *group) inherit(t *clusterpb.Task, c *cluster) *host {
	if !t.GetHold() {
		return nil
	}
	old, ok := c.task(t.GetPredecessor())
	if !ok || lifecycle.Ended(old.GetStatus().GetState()) {
		return nil
	}
	h := c.byID[old.GetNodeId()]
	if h == nil || g.mismatches(h) != "" {
		return nil
	}
	h.release(old)
	if g.lacks(h) == "" {
		h.stopping = slices.DeleteFunc(h.stopping, func(s *clusterpb.Task) bool { return s == old })
		return h // and what old holds is t's from now on
	}
	h.hold(old)
	return nil
}

// placed tells that the node last picked got a task.
func (g *group) placed(h *host) {
	g.copies[h]++
	if g.tree != nil {
		g.tree.placed(h)
	}
}
