package plan

import (
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// Set is the desired state of one node. It is immutable.
type Set struct {
	index  uint64
	nodeID string
	mesh   *mesh
	tasks  *ownTasks
	// sources maps each task that still needs images to the nodes from which they can be fetched.
	sources  map[string][]*dispatchpb.ImageSource
	images   *dispatchpb.ImageOrders
	settings *dispatchpb.Settings
}

// ownTasks are the tasks on one node. Sets share them until one of the tasks changes.
type ownTasks struct {
	byID map[string]*clusterpb.Task
	// unprepared is set if some tasks still need their image.
	unprepared bool
}

// Set returns the node's desired state. Its cost depends only on the node's own tasks.
func (p *Plan) Set(nodeID string) *Set {
	tasks := &ownTasks{byID: make(map[string]*clusterpb.Task)}
	for t := range p.view.TasksOn(nodeID) {
		// Finished tasks stay listed until the managers delete them. The node keeps their logs until
		// then.
		tasks.byID[t.GetId()] = t
		tasks.unprepared = tasks.unprepared || isUnprepared(t)
	}
	return p.set(nodeID, tasks)
}

// Refresh updates an older set to this plan, for a node whose tasks have not changed.
func (p *Plan) Refresh(old *Set) *Set { return p.set(old.nodeID, old.tasks) }

func (p *Plan) set(nodeID string, tasks *ownTasks) *Set {
	s := &Set{index: p.index, nodeID: nodeID, mesh: p.mesh, tasks: tasks, images: p.imagePlacement.of(nodeID), settings: p.settingsFor(nodeID)}
	if tasks.unprepared {
		s.sources = p.sources.of(nodeID, tasks.byID)
	}
	return s
}

// At returns a set with the same content and the given index, which is the index of the last message
// sent to the node. The next delta must use that index as its base.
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
	for _, t := range s.tasks.byID {
		if t.GetDesired() >= lifecycle.Shutdown && !lifecycle.Ended(t.GetStatus().GetState()) {
			indexes = append(indexes, t.GetDesiredIndex())
		}
	}
	return indexes
}
