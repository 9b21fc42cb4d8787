package worker

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/route/locality"
	"github.com/muster/muster/internal/sharded"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/worker/state"
	"github.com/muster/muster/worker/task"
)

// service is a service in one of its networks, both as managers sent it and in the data plane's format. It is converted
// once rather than for each data plane update, because a cluster may have ten thousand services and an update may
// change only one of them.
type service struct {
	*dispatchpb.MeshService
	kernel  ingress.Service
	callers []ingress.Caller // the allow list, if access is restricted
	// members are the tasks that a balancer selects, by node ID.
	members map[string][]*dispatchpb.ServiceEndpoint
	// outside are a balancer's endpoints on nodes and external hosts.
	outside []ingress.Target
	// avoided are the IDs of the nodes that load balancing avoids; see steering.
	avoided map[string]bool
	// self is the node whose nearest endpoints are in kernel.
	self locality.Node
}

func newService(s *dispatchpb.MeshService, self locality.Node) *service {
	k := ingress.Service{Network: s.GetNetworkId(), Virtual: parseAddrs(slices.Concat(s.GetVirtual(), s.GetFormer()))}
	if b := s.GetBalancer(); b != nil {
		k.Ports, k.Sticky = virtualPorts(s, self), b.GetSticky()
		return &service{MeshService: s, kernel: k, members: membersByNode(s), outside: outsideTargets(s), self: self}
	}
	if s.GetOnDemand() {
		k.OnDemand = s.GetServiceId()
	}
	nearest, _ := locality.Nearest(s.GetTrafficDistribution(), self, s.GetEndpoints())
	k.Endpoints = slices.Grow(k.Endpoints, len(nearest))
	for _, e := range nearest {
		k.Endpoints = append(k.Endpoints, parseAddrs(e.GetAddresses())...)
	}
	return &service{MeshService: s, kernel: k, callers: callers(s.GetCallers()), self: self}
}

// serving returns the service with only the endpoints that accept new connections from this node. It lists the other
// endpoints as unready. If the task of an unready endpoint is stopping or is in another node's bridge network, the
// endpoint also loses its addresses and keeps only its hostname.
func (s *service) serving(tasks map[string]task.Snapshot, nodeID string) *service {
	unreachable := func(e *dispatchpb.ServiceEndpoint) bool {
		if e.GetNodeId() != nodeID {
			return s.GetLocal()
		}
		return tasks[e.GetTaskId()].Stopping || tasks[e.GetTaskId()].Released
	}
	idle := func(e *dispatchpb.ServiceEndpoint) bool {
		return !acceptsConnections(e, nodeID, tasks) || s.GetLocal() && e.GetNodeId() != nodeID
	}
	if !slices.ContainsFunc(s.GetEndpoints(), idle) && !slices.ContainsFunc(s.GetUnready(), unreachable) {
		return s
	}
	now := proto.CloneOf(s.MeshService)
	for _, e := range now.GetEndpoints() {
		if idle(e) {
			now.Unready = append(now.GetUnready(), e)
		}
	}
	now.Endpoints = slices.DeleteFunc(now.GetEndpoints(), idle)
	for _, e := range now.GetUnready() {
		if unreachable(e) {
			e.Addresses = nil
		}
	}
	return newService(now, s.self).avoiding(s.avoided)
}

// servingNow finds the local endpoints that currently accept no new connections, and returns their services with those
// endpoints removed. The result is keyed by state.ServiceKey. It finds local endpoints through the node's own tasks,
// because the cluster may have ten thousand services and few of them run here. In a node-local network, it also removes
// the endpoints on other nodes.
func servingNow(h *desiredState, tasks map[string]task.Snapshot, nodeID string) map[string]*service {
	fewer := make(map[string]*service)
	if slices.ContainsFunc(h.settings.GetNetworks(), (*dispatchpb.Network).GetLocal) {
		for key, s := range h.services.All() {
			if !s.GetLocal() {
				continue
			}
			if now := s.serving(tasks, nodeID); now != s {
				fewer[key] = now
			}
		}
	}
	for key, s := range h.balancers.All() {
		idle := func(e *dispatchpb.ServiceEndpoint) bool {
			return len(e.GetAddresses()) > 0 && !acceptsConnections(e, nodeID, tasks)
		}
		if slices.ContainsFunc(s.members[nodeID], idle) {
			fewer[key] = s.serving(tasks, nodeID)
		}
	}
	for id, a := range h.tasks {
		if tasks[id].Serving {
			continue
		}
		for _, in := range a.GetTask().GetAttachments() {
			key := state.ServiceKey(&dispatchpb.MeshService{ServiceId: a.GetTask().GetServiceId(), NetworkId: in.GetNetworkId()})
			if s := h.services.Get(key); s != nil && fewer[key] == nil {
				if now := s.serving(tasks, nodeID); now != s {
					fewer[key] = now
				}
			}
		}
	}
	return fewer
}

// withVirtual applies changed services to the map of services that have VIPs, and returns the
// result.
func withVirtual(virtual sharded.Map[ingress.Service], changed map[string]*service) sharded.Map[ingress.Service] {
	put := make(map[string]ingress.Service, len(changed))
	var without []string
	for key, s := range changed {
		if len(s.kernel.Virtual) > 0 {
			put[key] = s.kernel
		} else {
			without = append(without, key)
		}
	}
	return virtual.With(put, without...)
}
