package worker

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/dispatch/meshpatch"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// meshWith returns a full set with one entry of each kind, and one task for each address.
func meshWith(addresses ...string) *dispatchpb.Assignments {
	var published []*dispatchpb.MeshEndpoint
	var named []*dispatchpb.ServiceEndpoint
	for _, addr := range addresses {
		published = append(published, &dispatchpb.MeshEndpoint{TaskId: addr, NodeId: "n2", Addresses: []string{addr}, Target: 80})
		named = append(named, &dispatchpb.ServiceEndpoint{TaskId: addr, NodeId: "n2", Addresses: []string{addr}})
	}
	return &dispatchpb.Assignments{
		Full: true, MeshDigest: []byte{1}, Settings: &dispatchpb.Settings{SelfIndex: 1, Epoch: 1},
		Peers:    []*dispatchpb.Peer{{Id: "n2", Attachments: []*clusterpb.Attachment{{NetworkId: "x1", Addresses: addresses}}}},
		Ports:    []*dispatchpb.MeshPort{{Protocol: clusterpb.Port_PROTOCOL_TCP, Published: 80, Endpoints: published}},
		Services: []*dispatchpb.MeshService{{ServiceId: "web", NetworkId: "x1", Endpoints: named}},
		Hosts:    []*dispatchpb.MeshHost{{Name: "example.org", Routes: []*dispatchpb.MeshRoute{{Endpoints: published}}}},
	}
}

// patchesBetween returns one delta for each kind of entry.
func patchesBetween(base, next *dispatchpb.Assignments) []*dispatchpb.Assignments {
	return []*dispatchpb.Assignments{
		{Peers: []*dispatchpb.Peer{meshpatch.DiffPeer(base.Peers[0], next.Peers[0])}},
		{Ports: []*dispatchpb.MeshPort{meshpatch.DiffPort(base.Ports[0], next.Ports[0])}},
		{Services: []*dispatchpb.MeshService{meshpatch.DiffService(base.Services[0], next.Services[0])}},
		{Hosts: []*dispatchpb.MeshHost{meshpatch.DiffHost(base.Hosts[0], next.Hosts[0])}},
	}
}

func TestPatchesAreStoredAsCompleteEntries(t *testing.T) {
	withMachine(t, func(m *machine) {
		base, want := meshWith("10.0.9.1", "10.0.9.2"), meshWith("10.0.9.2", "10.0.9.3")
		index := m.manager.Assign("n1", base)
		for _, a := range patchesBetween(base, want) {
			a.Base, a.Index = index, index+1
			index++
			m.manager.Send("n1", a)
		}
		m.settle()
		saved, err := m.worker.cfg.State.Load()
		if err != nil {
			t.Fatal(err)
		}
		got := proto.CloneOf(want)
		got.Peers, got.Ports, got.Services, got.Hosts, got.Settings = saved.Peers, saved.Ports, saved.Services, saved.Hosts, saved.Settings
		if !proto.Equal(got, want) {
			t.Errorf("stored %v, want %v", got, want)
		}
	})
}

func TestMismatchedPatchRequestsTheCompleteMesh(t *testing.T) {
	withMachine(t, func(m *machine) {
		h := (*handler)(m.worker)
		for _, a := range patchesBetween(meshWith("10.0.9.1", "10.0.9.2"), meshWith("10.0.9.2")) {
			a.Base = m.manager.Assign("n1", meshWith("10.0.9.1"))
			m.settle()
			if err := h.Assignments(a); err == nil {
				t.Errorf("accepted %v", a)
			}
			if reg, err := h.Register(m.t.Context()); err != nil || reg.GetMeshDigest() != nil || !reg.GetAcceptsPatches() {
				t.Errorf("registration %v, %v; want patches and no digest", reg, err)
			}
		}
	})
}
