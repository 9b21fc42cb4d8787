package plan

import (
	"cmp"
	"slices"
	"sync"

	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/port"
)

// meshDelta is the difference between two meshes, sorted by ID.
type meshDelta struct {
	peers     []*dispatchpb.Peer
	gonePeers []string
	ports     []*dispatchpb.MeshPort
	gonePorts []*dispatchpb.MeshPort
	services  []*dispatchpb.MeshService
	// goneServices contain only IDs.
	goneServices []*dispatchpb.MeshService
	hosts        []*dispatchpb.MeshHost
	goneHosts    []string

	// encoded returns the cached result of encode. It is nil in the delta from a mesh to itself.
	encoded func() (encodedDelta, error)

	// patches caches the result of patchesSince. A closure would keep the old mesh, and so every earlier mesh, in memory.
	patches   *meshDelta
	patchOnce sync.Once
}

// since returns the difference from old. It is computed once for all nodes with the same old mesh.
// The caller must not modify it.
func (m *mesh) since(old *mesh) *meshDelta {
	if m.serial == old.serial {
		return &meshDelta{}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if d, ok := m.deltas[old.serial]; ok {
		return d
	}
	if m.deltas == nil {
		m.deltas = make(map[uint64]*meshDelta)
	}
	d := m.compare(old)
	d.encoded = sync.OnceValues(d.encode)
	m.deltas[old.serial] = d
	return d
}

func (m *mesh) compare(old *mesh) *meshDelta {
	d := &meshDelta{}
	for id, p := range m.peers {
		if old.peers[id] != p {
			d.peers = append(d.peers, p)
		}
	}
	for id := range old.peers {
		if m.peers[id] == nil {
			d.gonePeers = append(d.gonePeers, id)
		}
	}
	for _, k := range m.ports.Since(old.ports) {
		before, now := owner(old.ports.Get(k)), owner(m.ports.Get(k))
		switch now {
		case before:
		case nil:
			d.gonePorts = append(d.gonePorts, &dispatchpb.MeshPort{Protocol: before.GetProtocol(), Published: before.GetPublished()})
		default:
			d.ports = append(d.ports, now)
		}
	}
	for _, id := range m.services.Since(old.services) {
		d.compareService(old.services.Get(id), m.services.Get(id))
	}
	d.compareHosts(old, m)
	slices.SortFunc(d.peers, func(a, b *dispatchpb.Peer) int { return cmp.Compare(a.GetId(), b.GetId()) })
	slices.Sort(d.gonePeers)
	slices.SortFunc(d.ports, port.Compare)
	slices.SortFunc(d.gonePorts, port.Compare)
	slices.SortFunc(d.services, compareServices)
	slices.SortFunc(d.goneServices, compareServices)
	return d
}

// compareService adds the changes to one service across its networks.
func (d *meshDelta) compareService(old, now []*dispatchpb.MeshService) {
	for _, s := range now {
		if !slices.Contains(old, s) {
			d.services = append(d.services, s)
		}
	}
	for _, o := range old {
		if !slices.ContainsFunc(now, func(s *dispatchpb.MeshService) bool { return compareServices(s, o) == 0 }) {
			d.goneServices = append(d.goneServices, &dispatchpb.MeshService{ServiceId: o.GetServiceId(), NetworkId: o.GetNetworkId()})
		}
	}
}
