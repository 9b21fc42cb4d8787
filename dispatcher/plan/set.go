package plan

import (
	"cmp"
	"iter"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// Set is the desired state of one node. It is immutable.
type Set struct {
	index       uint64
	nodeID      string
	mesh, first *mesh // as in Plan
	tasks       *ownTasks
	// sources maps each task that still needs images to the nodes from which they can be fetched.
	sources map[string][]*dispatchpb.ImageSource
	images  *dispatchpb.ImageOrders
	// settings is derived from the fields "shared" and "node".
	settings *dispatchpb.Settings
	shared   *sharedSettings
	node     *clusterpb.Node
}

// ownTasks are the tasks on one node. The node's successive Set values share them until one of the tasks changes.
type ownTasks struct {
	// all is ordered by ID. Finished tasks stay listed until the managers delete them. The node keeps their logs until
	// then.
	all []*clusterpb.Task
	// unsettled are the tasks that still need their image or are stopping, ordered by ID.
	unsettled []*clusterpb.Task
	// outdated is the result of rollouts.outdated.
	outdated []*clusterpb.Task
}

// differing yields the old and the new version of each task that differs between two lists, which are ordered by ID.
// One version is nil if the task was added or removed. Unchanged tasks are recognized by their pointers.
func differing(old, now []*clusterpb.Task) iter.Seq2[*clusterpb.Task, *clusterpb.Task] {
	return func(yield func(o, t *clusterpb.Task) bool) {
		for len(old)+len(now) > 0 {
			var o, t *clusterpb.Task
			switch {
			case len(old) > 0 && len(now) > 0 && (old[0] == now[0] || old[0].GetId() == now[0].GetId()):
				o, old, t, now = old[0], old[1:], now[0], now[1:]
			case len(now) == 0 || len(old) > 0 && old[0].GetId() < now[0].GetId():
				o, old = old[0], old[1:]
			default:
				t, now = now[0], now[1:]
			}
			if o != t && !yield(o, t) {
				return
			}
		}
	}
}

func compareIDs(a, b *clusterpb.Task) int { return cmp.Compare(a.GetId(), b.GetId()) }

// Set returns the node's desired state. Its cost depends only on the node's own tasks.
func (p *Plan) Set(nodeID string) *Set { return p.Update(&Set{nodeID: nodeID, tasks: &ownTasks{}}) }

// Update is like Set, but reuses the unchanged parts of an older set.
func (p *Plan) Update(old *Set) *Set {
	const growth = 8
	tasks := &ownTasks{all: slices.AppendSeq(make([]*clusterpb.Task, 0, len(old.tasks.all)+growth), p.view.TasksOn(old.nodeID))}
	outdated := make(map[*clusterpb.Task]bool)
	for o, t := range differing(old.tasks.all, tasks.all) {
		outdated[o] = true
		if t != nil && (isUnprepared(t) || isLeaving(t)) {
			tasks.unsettled = append(tasks.unsettled, t)
		}
	}
	for _, t := range old.tasks.unsettled {
		if !outdated[t] {
			tasks.unsettled = append(tasks.unsettled, t)
		}
	}
	slices.SortFunc(tasks.unsettled, compareIDs)
	tasks.outdated = p.rollouts.outdated(tasks.all)
	return p.set(old, tasks)
}

// Refresh updates an older set to this plan, for a node whose tasks have not changed.
func (p *Plan) Refresh(old *Set) *Set { return p.set(old, old.tasks) }

func (p *Plan) set(old *Set, tasks *ownTasks) *Set {
	s := &Set{
		index: p.index, nodeID: old.nodeID, mesh: p.mesh, first: p.first, tasks: tasks, images: p.imagePlacement.of(old.nodeID),
		settings: old.settings, shared: p.settings,
	}
	if s.node, _ = p.view.Node(s.nodeID); s.node != old.node || s.shared != old.shared {
		s.settings = p.settingsFor(s.nodeID)
	}
	s.images = p.withPrefetches(s.images, s.node, tasks.outdated)
	if len(tasks.unsettled) > 0 {
		s.sources = p.sources.of(s.nodeID, tasks.unsettled)
	}
	for _, t := range tasks.unsettled {
		if svc, ok := p.view.Service(t.GetServiceId()); ok && isUnprepared(t) {
			s.sources[t.GetId()] = withNewLogins(s.sources[t.GetId()], t, svc)
		}
	}
	return s
}

// At returns a set with the same content but the given index. The caller passes the index of the last message sent to
// the node. The next delta must use that index as its base.
func (s *Set) At(index uint64) *Set {
	if s.index == index {
		return s
	}
	at := *s
	at.index = index
	return &at
}

// Index returns the index of the set's state, or the index given to At.
func (s *Set) Index() uint64 { return s.index }

// Leaving returns the DesiredIndex of each task that should stop but has not stopped yet. Such a task may delay its
// stop until every node has removed the task from the mesh.
func (s *Set) Leaving() (indexes []uint64) {
	for _, t := range s.tasks.unsettled {
		if isLeaving(t) {
			indexes = append(indexes, t.GetDesiredIndex())
		}
	}
	return indexes
}

func isLeaving(t *clusterpb.Task) bool {
	return t.GetDesired() >= lifecycle.Shutdown && !lifecycle.Ended(t.GetStatus().GetState())
}
