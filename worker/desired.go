package worker

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/route/locality"
	"github.com/muster/muster/internal/sharded"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/worker/state"
)

// desiredState is the node's desired state, as last received from managers. It is immutable: apply returns
// the next version.
type desiredState struct {
	// self is this node, with the zone from the settings.
	self locality.Node
	// index is 0 until the first assignments arrive after the daemon starts.
	index uint64
	// endpointsIndex is the index of the last assignments that changed a port, a service or a host.
	endpointsIndex uint64
	// meshDigest is the mesh digest from the last assignments.
	meshDigest []byte
	tasks      map[string]*dispatchpb.TaskAssignment
	peers      map[string]*peer
	ports      map[port.Key]*dispatchpb.MeshPort
	services   sharded.Map[*service] // by state.ServiceKey
	// virtual holds the services that have VIPs, in the data plane's format.
	virtual sharded.Map[ingress.Service]
	hosts   sharded.Map[*dispatchpb.MeshHost] // by name
	// routeCounts summarizes hosts.
	routeCounts routeCounts
	// routed holds the ports on which local tasks serve routes, by task ID. A port stays listed for the task's
	// lifetime, because other nodes receive the removal of a route at different times.
	routed map[string][]ingress.Listener
	// balancers holds the subset of services whose entries are balancers.
	balancers sharded.Map[*service]
	settings  *dispatchpb.Settings // nil if the node has never reached a manager
}

// restoreDesired returns the desired state that was saved before the daemon restarted.
func restoreDesired(nodeID string, s *state.Saved) *desiredState {
	h := &desiredState{
		self: locality.Node{ID: nodeID, Zone: s.Settings.GetSelfZone()}, tasks: s.Tasks, settings: s.Settings,
		peers: make(map[string]*peer), ports: make(map[port.Key]*dispatchpb.MeshPort),
	}
	for _, p := range s.Peers {
		h.peers[p.GetId()] = newPeer(p)
	}
	for _, p := range s.Ports {
		h.ports[port.Of(p)] = p
	}
	h.applyServices(s.Services, nil)
	h.applyHosts(&desiredState{}, s.Hosts, nil)
	return h
}

// ownPorts returns the given cluster ports plus the data path port.
func (h *desiredState) ownPorts(ports []port.Key) []port.Key {
	if n := h.settings.GetDataPathPort(); n != 0 {
		ports = append(slices.Clip(ports), port.UDP(n))
	}
	return ports
}

// peerList returns the peers that are not down.
func (h *desiredState) peerList() []*dispatchpb.Peer {
	peers := make([]*dispatchpb.Peer, 0, len(h.peers))
	for _, p := range h.peers {
		if !p.GetDown() {
			peers = append(peers, p.Peer)
		}
	}
	return peers
}

// localNetworks returns the IDs of the node-local networks.
func (h *desiredState) localNetworks() map[string]bool {
	local := make(map[string]bool)
	for _, n := range h.settings.GetNetworks() {
		if n.GetLocal() {
			local[n.GetId()] = true
		}
	}
	return local
}

// apply returns the desired state that results from the assignments, and the IDs of the tasks that they
// remove. It returns FailedPrecondition if the assignments are a delta whose base is not h.index.
func (h *desiredState) apply(a *dispatchpb.Assignments) (next *desiredState, gone []string, err error) {
	next = &desiredState{index: a.GetIndex(), meshDigest: a.GetMeshDigest(), settings: a.GetSettings()}
	next.self = locality.Node{ID: h.self.ID, Zone: a.GetSettings().GetSelfZone()}
	switch {
	case a.GetFull() && len(a.GetMeshBase()) == 0:
		next.tasks, next.peers, next.ports = map[string]*dispatchpb.TaskAssignment{}, map[string]*peer{}, map[port.Key]*dispatchpb.MeshPort{}
	case a.GetFull() && !bytes.Equal(a.GetMeshBase(), h.meshDigest):
		return nil, nil, fmt.Errorf("the assignments are based on a mesh that this node no longer has: %w", errdefs.ErrFailedPrecondition)
	case !a.GetFull() && a.GetBase() != h.index:
		return nil, nil, fmt.Errorf("incremental update is based on index %d, but this node is at index %d: %w", a.GetBase(), h.index, errdefs.ErrFailedPrecondition)
	default:
		next.tasks, next.peers, next.ports = maps.Clone(h.tasks), maps.Clone(h.peers), maps.Clone(h.ports)
		next.services, next.virtual, next.balancers, next.hosts = h.services, h.virtual, h.balancers, h.hosts
		next.routeCounts = h.routeCounts
	}
	if a.GetFull() {
		clear(next.tasks)
	}
	next.endpointsIndex = h.endpointsIndex
	if changesEndpoints(a) {
		next.endpointsIndex = next.index
	}
	for _, t := range a.GetTasks() {
		next.tasks[t.GetTask().GetId()] = t
	}
	for _, id := range a.GetGoneTasks() {
		delete(next.tasks, id)
	}
	for _, p := range a.GetPeers() {
		next.peers[p.GetId()] = newPeer(p)
	}
	for _, id := range a.GetGonePeers() {
		delete(next.peers, id)
	}
	for _, p := range a.GetPorts() {
		next.ports[port.Of(p)] = p
	}
	for _, p := range a.GetGonePorts() {
		delete(next.ports, port.Of(p))
	}
	if next.self != h.self {
		next.applyServices(next.servicesWithPreference(), nil)
	}
	next.applyServices(a.GetServices(), a.GetGoneServices())
	next.applyHosts(h, a.GetHosts(), a.GetGoneHosts())
	for id := range h.tasks {
		if next.tasks[id] == nil {
			gone = append(gone, id)
		}
	}
	slices.Sort(gone)
	return next, gone, nil
}

func changesEndpoints(a *dispatchpb.Assignments) bool {
	return len(a.GetPorts())+len(a.GetGonePorts())+len(a.GetServices())+len(a.GetGoneServices())+len(a.GetHosts())+len(a.GetGoneHosts()) > 0
}

// servicesWithPreference returns the services whose endpoints in the data plane depend on the node's zone.
func (h *desiredState) servicesWithPreference() (list []*dispatchpb.MeshService) {
	for _, s := range h.services.All() {
		if s.GetTrafficDistribution() != locality.Even {
			list = append(list, s.MeshService)
		}
	}
	return list
}

// applyServices applies service updates and removals.
func (h *desiredState) applyServices(changed, gone []*dispatchpb.MeshService) {
	put := make(map[string]*service, len(changed))
	for _, s := range changed {
		put[state.ServiceKey(s)] = newService(s, h.self)
	}
	remove := make([]string, len(gone))
	for i, s := range gone {
		remove[i] = state.ServiceKey(s)
	}
	h.putServices(put, remove)
}

// putServices stores and removes services by state.ServiceKey.
func (h *desiredState) putServices(put map[string]*service, remove []string) {
	h.services, h.virtual = h.services.With(put, remove...), withVirtual(h.virtual, put).With(nil, remove...)
	h.balancers = withBalancers(h.balancers, put).With(nil, remove...)
}
