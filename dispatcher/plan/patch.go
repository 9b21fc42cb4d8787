package plan

import (
	"sync"

	"github.com/muster/muster/internal/dispatch/meshpatch"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/port"
)

// patchesSince returns the new and changed entries of since(old) as patches. They are computed once for all nodes with
// the same old mesh. The caller must not modify them.
func (m *mesh) patchesSince(old *mesh) *meshDelta {
	d := m.since(old)
	d.patchOnce.Do(func() { d.patches = d.diff(old) })
	return d.patches
}

func (d *meshDelta) diff(old *mesh) *meshDelta {
	patches := &meshDelta{}
	for _, p := range d.peers {
		patches.peers = append(patches.peers, meshpatch.DiffPeer(old.peers[p.GetId()], p))
	}
	for _, p := range d.ports {
		patches.ports = append(patches.ports, meshpatch.DiffPort(owner(old.ports.Get(port.Of(p).String())), p))
	}
	for _, s := range d.services {
		patches.services = append(patches.services, meshpatch.DiffService(old.versionOf(s), s))
	}
	for _, h := range d.hosts {
		patches.hosts = append(patches.hosts, meshpatch.DiffHost(old.hosts.Get(h.GetName()), h))
	}
	patches.encoded = sync.OnceValues(patches.encode)
	return patches
}

// versionOf returns the entry for the same service and network as s, or nil. It does not find standalone containers,
// which have only one endpoint.
func (m *mesh) versionOf(s *dispatchpb.MeshService) *dispatchpb.MeshService {
	for _, entry := range m.services.Get(s.GetServiceId()) {
		if compareServices(entry, s) == 0 {
			return entry
		}
	}
	return nil
}
