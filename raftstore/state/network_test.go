package state_test

import (
	"slices"
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	ournetwork "github.com/muster/muster/proto/network"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestNetworks(t *testing.T) {
	s := storetest.State(t, network("x2", "back"), network("x1", "front", "10.0.0.0/16", "fd00::/64"))
	now := timestamppb.New(storetest.Start())
	want := []*clusterpb.Network{
		{
			Id: "x1", Version: 1, CreatedAt: now, UpdatedAt: now,
			Spec: &clusterpb.NetworkSpec{Name: "front"}, Subnets: []string{"10.0.0.0/16", "fd00::/64"},
		},
		{Id: "x2", Version: 1, CreatedAt: now, UpdatedAt: now, Spec: &clusterpb.NetworkSpec{Name: "back"}},
	}
	if d := cmp.Diff(want, slices.Collect(s.Networks()), protocmp.Transform()); d != "" {
		t.Errorf("networks (-want +got):\n%s", d)
	}
	if n, ok := s.Network("x1"); !ok || n.GetSpec().GetName() != "front" {
		t.Errorf("x1 is %v", n)
	}
	if n, ok := s.Network("front"); ok {
		t.Errorf("lookup by ID matched the name of %v", n)
	}
}

func TestNetworkGolden(t *testing.T) {
	s := restoreGolden(t, "network", commands([][]*raftpb.Change{
		{network("x1", "front", "10.0.0.0/16", "fd00::/64"), network("x2", "back", "10.1.0.0/16")},
		{network("x3", "other", "10.1.2.0/24")}, // rejected
		{node("n1"), task("t1", "s1"), state.AssignTask("t1", "n1", []*clusterpb.Attachment{
			{NetworkId: "x1", Addresses: []string{"10.0.0.2", "fd00::2"}}, {NetworkId: "x2", Addresses: []string{"10.1.0.2"}},
		})},
	}))
	if n := len(slices.Collect(s.Networks())); n != 2 {
		t.Errorf("%d networks restored, want 2", n)
	}
	if got := slices.Collect(s.Addresses()); !slices.Equal(got, []string{"10.0.0.2", "10.1.0.2", "fd00::2"}) {
		t.Errorf("addresses in use %q, want those in both networks", got)
	}
}

// inNetworks returns a change that stores a service attached to the given networks.
func inNetworks(id, name string, networks ...string) *raftpb.Change {
	c := service(id, name)
	c.GetPutService().GetSpec().GetTask().Networks = storetest.Networks(networks...)
	return c
}

// assignIn assigns a task to node n1, with an address in a network.
func assignIn(id, networkID, addr string) *raftpb.Change {
	return state.AssignTask(id, "n1", []*clusterpb.Attachment{{NetworkId: networkID, Addresses: []string{addr}}})
}

// TestRemovedNetworkGolden checks that a network can be removed only after its last user is gone.
func TestRemovedNetworkGolden(t *testing.T) {
	s := restoreGolden(t, "network-removed", commands([][]*raftpb.Change{
		{node("n1"), network("x1", "front", "10.0.0.0/16"), network("x2", "back", "10.1.0.0/16")},
		{inNetworks("s1", "web", "front", "back"), task("t1", "s1"), assignIn("t1", "x1", "10.0.0.2")},
		{state.DeleteNetwork("x1")}, // rejected
		{state.DeleteService("s1")},
		{state.DeleteNetwork("x1")}, // rejected
		{observe("t1", lifecycle.Shutdown)},
		{state.DeleteNetwork("x1")},
	}))
	var left []string
	for n := range s.Networks() {
		left = append(left, n.GetId())
	}
	if !slices.Equal(left, []string{"x2"}) {
		t.Errorf("networks %q are left, want x2", left)
	}
}

// TestEncryptedNetworks checks that an encrypted ingress network encrypts all networks. Otherwise
// each network follows its own spec.
func TestEncryptedNetworks(t *testing.T) {
	for _, all := range []bool{false, true} {
		create := func(id string, encrypted bool) *raftpb.Change {
			options := map[string]string{ournetwork.Encrypted: strconv.FormatBool(encrypted)}
			return state.CreateNetwork(&raftpb.CreateNetwork{Id: id, Spec: &clusterpb.NetworkSpec{Name: id, Options: options}})
		}
		s := storetest.State(t, create(ournetwork.Ingress, all), create("x1", false), create("x2", true))
		for id, want := range map[string]bool{ournetwork.Ingress: all, "x1": all, "x2": true} {
			if n, _ := s.Network(id); n.GetEncrypted() != want {
				t.Errorf("ingress encryption %t: network %s has encrypted = %t", all, id, n.GetEncrypted())
			}
		}
	}
}

// TestIngressGolden removes the ingress network after all published ports are gone, and then creates a replacement.
// Each old subnet is released when its last task ends.
func TestIngressGolden(t *testing.T) {
	published := func() *raftpb.Change {
		c := service("s1", "web")
		c.GetPutService().GetSpec().Ports = []*clusterpb.Port{{Target: 80, Published: 8080}}
		return c
	}
	create := func(name string, encrypted bool, subnets ...string) *raftpb.Change {
		spec := &clusterpb.NetworkSpec{Name: name, Ingress: true}
		if encrypted {
			spec.Options = map[string]string{ournetwork.Encrypted: ""}
		}
		return state.CreateNetwork(&raftpb.CreateNetwork{Id: ournetwork.Ingress, Spec: spec, Subnets: subnets})
	}
	remove := state.DeleteNetwork(ournetwork.Ingress)
	history := [][]*raftpb.Change{
		{node("n1"), create("ingress", false, "10.0.0.0/16", "fd00::/64"), network("x1", "back", "10.1.0.0/16")},
		{published(), task("t1", "s2"), assignIn("t1", ournetwork.Ingress, "10.0.0.2"), task("t2", "s2"), assignIn("t2", ournetwork.Ingress, "10.0.200.2")},
		{remove}, // rejected
		{state.DeleteService("s1")},
		{create("mesh", false, "10.2.0.0/16")}, // rejected
		{remove},
		{remove},                               // rejected
		{published()},                          // rejected
		{network("x2", "late", "10.0.9.0/24")}, // rejected
		{create("mesh", true, "10.0.0.0/17")},
		{published()},
		{task("t3", "s1"), assignIn("t3", ournetwork.Ingress, "10.0.0.3"), observe("t1", lifecycle.Shutdown)},
		{network("x2", "late", "10.0.200.0/24")}, // rejected
	}
	s := restoreGolden(t, "network-ingress", commands(history))
	n, _ := s.NetworkByName("mesh")
	if got := ournetwork.Subnets(n); !slices.Equal(got, []string{"10.0.0.0/17", "10.0.0.0/16"}) || n.GetRemoved() {
		t.Errorf("ingress network = %v, want the new subnet, and the old one while a task uses it", n)
	}
	if back, _ := s.Network("x1"); !back.GetEncrypted() {
		t.Error("ingress is encrypted, but network back is not")
	}
	if _, found := s.NetworkByName("ingress"); found {
		t.Error("the removed network is still found by name")
	}
	after := storetest.Apply(t, s, observe("t2", lifecycle.Shutdown))
	if n, _ := after.Network(ournetwork.Ingress); len(n.GetFormer()) != 0 {
		t.Errorf("former subnets %q are kept although no address in them is in use", n.GetFormer())
	}
}
