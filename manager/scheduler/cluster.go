package scheduler

import (
	"time"

	"github.com/muster/muster/manager/internal/claims"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/resource"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// A node is deprioritized after failureLimit failures within failureWindow. The values are Swarm's.
// Failures are counted in the task history that the reaper retains, so the limit is lowered if that history is too
// short to hold failureLimit failures.
const (
	failureWindow = 5 * time.Minute
	failureLimit  = 5
)

// cluster is the snapshot that placement decisions use. It is rebuilt for each pass.
type cluster struct {
	hosts        []*host
	byID         map[string]*host
	copies       map[string]map[*host]int // wanted tasks by service, for services relevant to a group
	failureLimit int
	delayed      []*clusterpb.Task // tasks whose placement is delayed
	task         func(id string) (*clusterpb.Task, bool)
	service      func(id string) (*clusterpb.Service, bool)
	volume       func(name string) (*clusterpb.Volume, bool)
	uses         volumeUses
	scopes       claims.Gate
	// neighborhoods belong to the groups of the pass. attracted contains those that have task affinities.
	neighborhoods, attracted []*neighborhood
}

// host is a node with the resource accounting of its tasks.
type host struct {
	node   *clusterpb.Node
	taints []constraint.Taint
	cpus   int64            // unreserved CPU
	memory int64            // unreserved memory
	stock  resource.Stock   // unreserved generic resources
	tasks  int              // number of tasks that should run
	ports  map[port.Key]int // users of each port, including the cluster itself; two tasks share one only during a handover
	// stopping are the tasks that are being stopped and still hold their reservations.
	stopping []*clusterpb.Task
}

// newCluster builds the snapshot in one pass over all nodes and tasks.
func newCluster(s *state.State, groups []*group, now time.Time) *cluster {
	c := &cluster{
		byID: make(map[string]*host), copies: make(map[string]map[*host]int), task: s.Task, service: s.Service, volume: s.Volume, failureLimit: failureLimit,
	}
	c.uses = volumeUses{state: s, hosts: c.byID, last: make(map[string]map[string]*clusterpb.Task)}
	c.scopes = claims.NewGate(s)
	if kept := int(spec.HistoryLimit(s.Cluster().GetSpec())); kept > 0 {
		c.failureLimit = max(1, min(c.failureLimit, kept-1))
	}
	for n := range s.Nodes() {
		h := &host{
			node:   n,
			taints: constraint.Taints(n),
			cpus:   n.GetDescription().GetResources().GetNanoCpus(),
			memory: n.GetDescription().GetResources().GetMemoryBytes(),
			stock:  resource.NewStock(n.GetDescription().GetResources().GetGeneric()),
			ports:  make(map[port.Key]int),
		}
		for _, own := range port.OfNode(n) {
			h.ports[own]++
		}
		c.hosts = append(c.hosts, h)
		c.byID[n.GetId()] = h
	}
	byService := make(map[string][]*group)
	for _, g := range groups {
		byService[g.service] = append(byService[g.service], g)
		g.copies = c.copiesOf(g.service)
		c.addNeighborhood(g.neighborhood)
		for i, a := range g.affinities {
			if svc, ok := s.ServiceByName(a.Service()); ok {
				g.affinities[i].copies = c.copiesOf(svc.GetId())
			}
		}
	}
	for t := range s.Tasks() {
		if h := c.byID[t.GetNodeId()]; h != nil {
			c.count(t, h, byService[t.GetServiceId()], now)
		} else if t.GetDesired() == lifecycle.Pending {
			c.delayed = append(c.delayed, t)
		}
	}
	return c
}

// copiesOf returns the per-node task counts of a service, creating the map if needed. Groups share
// it.
func (c *cluster) copiesOf(service string) map[*host]int {
	if c.copies[service] == nil {
		c.copies[service] = make(map[*host]int)
	}
	return c.copies[service]
}

// count adds a task to the accounting of its node and of its service's groups.
func (c *cluster) count(t *clusterpb.Task, h *host, groups []*group, now time.Time) {
	observed := t.GetStatus().GetState()
	if !lifecycle.Ended(observed) {
		h.hold(t)
		c.addNeighbor(t, h.node)
		if t.GetDesired() > lifecycle.Running {
			h.stopping = append(h.stopping, t)
			return
		}
		h.tasks++
		if copies := c.copies[t.GetServiceId()]; copies != nil {
			copies[h]++
		}
		return
	}
	if !lifecycle.IsFailure(observed) || lifecycle.Asked(t) ||
		now.Sub(t.GetStatus().GetAppliedAt().AsTime()) > failureWindow {
		return
	}
	weight := 1
	if observed == lifecycle.Rejected { // the cause is often on the node, such as a missing bind source
		weight = failureLimit
	}
	for _, g := range groups {
		if g.version == t.GetSpecVersion() {
			g.failures[h] += weight
		}
	}
}

// hold applies the task's reservations, which last as long as the task may be running.
func (h *host) hold(t *clusterpb.Task) {
	h.cpus -= pod.Reservations(t.GetSpec()).GetNanoCpus()
	h.memory -= pod.Reservations(t.GetSpec()).GetMemoryBytes()
	h.stock.Take(t.GetGeneric())
	for _, p := range t.GetPorts() {
		if port.IsFixedOnHost(p) {
			h.ports[port.Of(p)]++
		}
	}
}

// take is like hold, but for a newly placed task. It returns the generic resources assigned to the
// task.
func (h *host) take(t *clusterpb.Task) []*clusterpb.GenericResource {
	got := h.stock.Pick(pod.Reservations(t.GetSpec()).GetGeneric())
	h.hold(t)
	h.stock.Take(got)
	h.tasks++
	return got
}

// release is the opposite of hold.
func (h *host) release(t *clusterpb.Task) {
	h.cpus += pod.Reservations(t.GetSpec()).GetNanoCpus()
	h.memory += pod.Reservations(t.GetSpec()).GetMemoryBytes()
	h.stock.Return(t.GetGeneric())
	for _, p := range t.GetPorts() {
		if port.IsFixedOnHost(p) {
			h.ports[port.Of(p)]--
		}
	}
}

// without temporarily releases the tasks' reservations. The returned function restores them.
func (h *host) without(tasks []*clusterpb.Task) (restore func()) {
	for _, t := range tasks {
		h.release(t)
	}
	return func() {
		for _, t := range tasks {
			h.hold(t)
		}
	}
}
