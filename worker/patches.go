package worker

import (
	"cmp"
	"fmt"

	"github.com/muster/muster/internal/dispatch/meshpatch"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/worker/state"
)

// expandPatches completes the assignments with the settings and list elements that the leader omitted as unchanged.
func (h *desiredState) expandPatches(a *dispatchpb.Assignments) error {
	a.Settings = cmp.Or(a.GetSettings(), h.settings)
	for _, p := range a.GetPeers() {
		base := cmp.Or(h.peers[p.GetId()], &peer{})
		if err := meshpatch.ExpandPeer(base.Peer, p); err != nil {
			return fmt.Errorf("peer %s: %w", p.GetId(), err)
		}
	}
	for _, p := range a.GetPorts() {
		if err := meshpatch.ExpandPort(h.ports[port.Of(p)], p); err != nil {
			return fmt.Errorf("port %s: %w", port.Of(p), err)
		}
	}
	for _, s := range a.GetServices() {
		base := cmp.Or(h.services.Get(state.ServiceKey(s)), &service{})
		if err := meshpatch.ExpandService(base.MeshService, s); err != nil {
			return fmt.Errorf("service %s: %w", s.GetName(), err)
		}
	}
	for _, host := range a.GetHosts() {
		if err := meshpatch.ExpandHost(h.hosts.Get(host.GetName()), host); err != nil {
			return fmt.Errorf("host %s: %w", host.GetName(), err)
		}
	}
	return nil
}

// discardMeshDigest makes the next session start with the complete mesh.
func (h *handler) discardMeshDigest() {
	h.mu.Lock()
	defer h.mu.Unlock()
	next := *h.desired
	next.meshDigest = nil
	h.desired = &next
}
