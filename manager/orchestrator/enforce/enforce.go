package enforce

import (
	"slices"
	"time"

	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/resource"
	"github.com/muster/muster/raftstore/state"
)

// Controller returns the enforcer. Its keys are nodes; id generates task IDs.
func Controller(id func() string) *control.Controller {
	return &control.Controller{
		Name:   "enforce",
		Keys:   nodeIDs,
		KeysOf: keysOf,
		Plan: func(s *state.State, key string, now time.Time) ([]*raftpb.Change, time.Duration) {
			n, ok := s.Node(key)
			if !ok || !lifecycle.Active(n) { // a paused node keeps its tasks; a drained node loses them anyway
				return nil, 0
			}
			e := enforcer{state: s, node: n, id: id, now: now, slots: make(map[string]map[uint32]slot.Slot)}
			return e.plan(), 0
		},
	}
}

func nodeIDs(s *state.State) (ids []string) {
	for n := range s.Nodes() {
		ids = append(ids, n.GetId())
	}
	return ids
}

// keysOf queues a node when the node changes. It also queues a node when a task is assigned to that node, because the
// scheduler may have chosen the node before the node changed.
func keysOf(s *state.State, ref state.Ref) []string {
	switch ref.Kind {
	case state.KindNode:
		return []string{ref.ID}
	case state.KindTask:
		if t, ok := s.Task(ref.ID); ok && t.GetStatus().GetState() == lifecycle.Assigned {
			return []string{t.GetNodeId()}
		}
	default: // irrelevant to nodes and their tasks
	}
	return nil
}

// enforcer checks one node.
type enforcer struct {
	state *state.State
	node  *clusterpb.Node
	id    func() string
	now   time.Time
	// slots caches the slots of the services with an evicted task.
	slots map[string]map[uint32]slot.Slot
}

func (e enforcer) plan() (changes []*raftpb.Change) {
	if e.fits() {
		return nil
	}
	var stay []*clusterpb.Task
	for t := range e.state.TasksOn(e.node.GetId()) {
		if _, ok := e.state.Service(t.GetServiceId()); ok && lifecycle.Wanted(t) {
			stay = append(stay, t)
		}
	}
	for _, t := range overcommitted(stay, e.node.GetDescription().GetResources()) {
		svc, _ := e.state.Service(t.GetServiceId())
		changes = append(changes, e.evict(t, svc, "its node no longer has the resources it reserves")...)
	}
	return changes
}

// fits reports whether the node's totals already show that no task has to be evicted.
func (e enforcer) fits() bool {
	load, have := state.LoadOn(e.state, e.node.GetId()), e.node.GetDescription().GetResources()
	return load.Irregular == 0 && load.NanoCPUs <= have.GetNanoCpus() && load.MemoryBytes <= have.GetMemoryBytes()
}

// overcommitted picks the tasks to evict, newest first, so that the remaining reservations fit the
// node's resources.
func overcommitted(tasks []*clusterpb.Task, have *clusterpb.Resources) (gone []*clusterpb.Task) {
	if have == nil {
		return nil // the node has not reported its resources yet
	}
	var cpus, memory int64
	for _, t := range tasks {
		cpus += pod.Reservations(t.GetSpec()).GetNanoCpus()
		memory += pod.Reservations(t.GetSpec()).GetMemoryBytes()
	}
	for _, t := range slices.SortedFunc(slices.Values(tasks), lifecycle.NewestFirst) {
		r := pod.Reservations(t.GetSpec())
		relieves := cpus > have.GetNanoCpus() && r.GetNanoCpus() > 0 || memory > have.GetMemoryBytes() && r.GetMemoryBytes() > 0
		if relieves {
			cpus -= r.GetNanoCpus()
			memory -= r.GetMemoryBytes()
			gone = append(gone, t)
		}
	}
	return append(gone, missingGenericResources(tasks, gone, have)...)
}

// missingGenericResources returns the tasks that have lost a generic resource: either the node no longer has the
// resource, or an older task holds it. It skips the tasks in "evicted", which are already being evicted.
func missingGenericResources(tasks, evicted []*clusterpb.Task, have *clusterpb.Resources) (gone []*clusterpb.Task) {
	inventory := resource.NewStock(have.GetGeneric())
	for _, t := range slices.Backward(slices.SortedFunc(slices.Values(tasks), lifecycle.NewestFirst)) {
		switch {
		case slices.Contains(evicted, t):
		case inventory.Has(t.GetGeneric()):
			inventory.Take(t.GetGeneric())
		default:
			gone = append(gone, t)
		}
	}
	return gone
}

// evict stops a task and replaces it immediately, unless its slot has another task that should run. Package fill
// decides whether a bare Pod or a Job runs again.
func (e enforcer) evict(t *clusterpb.Task, svc *clusterpb.Service, reason string) []*raftpb.Change {
	changes := []*raftpb.Change{slot.Desire(t, lifecycle.Shutdown, reason)}
	s, ok := e.slot(svc.GetId(), t.GetSlot())
	if !ok || len(s.Wanted()) > 1 || kubepod.IsBare(svc) || kubepod.IsJob(svc) {
		return changes
	}
	next := slot.TemplateFor(svc, s).Successor(e.id(), s, t, e.now)
	return append(changes, state.CreateTask(slot.HoldBack(next)))
}

// slot returns the service's slot with that number, if it exists.
func (e enforcer) slot(service string, number uint32) (slot.Slot, bool) {
	byNumber, ok := e.slots[service]
	if !ok {
		byNumber = make(map[uint32]slot.Slot)
		for _, s := range slot.Group(e.state.TasksOf(service)) {
			byNumber[s.Number] = s
		}
		e.slots[service] = byNumber
	}
	s, ok := byNumber[number]
	return s, ok
}
