package state_test

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// serviceWithAliases returns a change that stores a service with aliases in a network.
func serviceWithAliases(id, name, network string, aliases ...string) *raftpb.Change {
	c := inNetworks(id, name, network)
	c.GetPutService().GetSpec().GetTask().GetNetworks()[0].Aliases = aliases
	return c
}

// virtual returns a service's VIPs with their network IDs.
func virtual(s *state.State, id string) string {
	svc, _ := s.Service(id)
	var all []string
	for _, a := range svc.GetVirtual() {
		all = append(all, a.GetNetworkId()+" "+strings.Join(a.GetAddresses(), " "))
	}
	return strings.Join(all, ", ")
}

func setNetworks(names ...string) func(*clusterpb.Service) {
	return func(s *clusterpb.Service) { s.Spec.Task.Networks = storetest.Networks(names...) }
}

func setEndpoints(mode clusterpb.ServiceSpec_EndpointMode) func(*clusterpb.Service) {
	return func(s *clusterpb.Service) { s.Spec.EndpointMode = mode }
}

// TestVirtualAddresses follows service s1 through its networks.
func TestVirtualAddresses(t *testing.T) {
	s := storetest.State(t, node("n1"),
		network("x1", "front", "10.0.0.0/24", "fd00::/64"), network("x2", "back", "10.1.0.0/24"), network("x3", "idle", "10.2.0.0/24"),
		inNetworks("s0", "other", "front"), inNetworks("s1", "web", "front", "idle"), task("t1", "s1"), task("t2", "s1"), assignIn("t1", "x1", "10.0.0.2"), assignIn("t2", "x1", "10.0.0.3"),
	)
	check := func(stage, want string) {
		t.Helper()
		if got := virtual(s, "s1"); got != want {
			t.Errorf("%s: VIPs = %q, want %q", stage, got, want)
		}
	}
	const front = "x1 10.0.0.253 fd00::fd"
	check("allocated after another service", front+", x3 10.2.0.254")
	version := get(t, s).GetVersion()
	s = edit(t, s, setNetworks("back"))
	check("while tasks remain in a detached network", "x2 10.1.0.254, "+front)
	s = storetest.Apply(t, s, observe("t1", lifecycle.Shutdown))
	check("with one task left in the detached network", "x2 10.1.0.254, "+front)
	s = storetest.Apply(t, s, state.DeleteTask("t2"))
	check("after the last task left the detached network", "x2 10.1.0.254")
	if got := get(t, s).GetVersion(); got != version+1 {
		t.Errorf("version %d, want %d: only the edit increments it", got, version+1)
	}
	s = edit(t, s, setNetworks("front", "back"))
	check("after reattaching the network", "x1 10.0.0.252 fd00::fc, x2 10.1.0.254")
	s = edit(t, s, setEndpoints(clusterpb.ServiceSpec_ENDPOINT_MODE_DNSRR))
	check("after switching to dnsrr (clients may still use the VIPs)", "x1 10.0.0.252 fd00::fc, x2 10.1.0.254")
	s = edit(t, s, setEndpoints(clusterpb.ServiceSpec_ENDPOINT_MODE_VIP))
	check("after switching back to vip", "x1 10.0.0.252 fd00::fc, x2 10.1.0.254")
	s = storetest.Apply(t, s, state.DeleteService("s1"), inNetworks("s2", "db", "back"))
	if got := virtual(s, "s2"); got != "x2 10.1.0.253" {
		t.Errorf("the next service has %q, want an address that was not just released", got)
	}
}

// TestVirtualAddressAllocationWraps checks that a released VIP is reused only after the lower addresses,
// and that reserved and task addresses are skipped.
func TestVirtualAddressAllocationWraps(t *testing.T) {
	small := network("x1", "front", "10.0.0.0/29") // .2 to .6
	small.GetCreateNetwork().Spec.Subnets = []*clusterpb.SubnetSpec{{Subnet: "10.0.0.0/29", Reserved: map[string]string{"10.0.0.5": "router"}}}
	s := storetest.State(t, node("n1"), small, task("t1", "s1"), assignIn("t1", "x1", "10.0.0.3"))
	s = storetest.Apply(t, s, inNetworks("s0", "a", "front"), inNetworks("s1", "b", "front"), state.DeleteService("s0"))
	s = storetest.Apply(t, s, inNetworks("s2", "c", "front"), inNetworks("s3", "d", "front"))
	if got, want := virtual(s, "s1")+", "+virtual(s, "s2")+", "+virtual(s, "s3"), "x1 10.0.0.4, x1 10.0.0.2, x1 10.0.0.6"; got != want {
		t.Errorf("services got %s, want %s", got, want)
	}
}

// TestRequestedAddresses checks that a service either gets its requested address, or is rejected.
func TestRequestedAddresses(t *testing.T) {
	s := storetest.State(t, node("n1"), network("x1", "front", "10.0.0.0/24", "fd00::/64"),
		inNetworks("s0", "other", "front"), inNetworks("s1", "web", "front"), task("t1", "s0"), assignIn("t1", "x1", "10.0.0.2"))
	withAddresses := func(addrs ...string) func(*clusterpb.Service) {
		return func(svc *clusterpb.Service) {
			svc.Spec.Task.Networks = []*clusterpb.AttachmentSpec{{Network: "front", Addresses: addrs}}
		}
	}
	const first = "x1 10.0.0.253 fd00::fd"
	for _, step := range []struct {
		requested []string
		want      string
	}{
		{[]string{"10.0.0.253"}, first},
		{[]string{"10.0.0.9"}, "x1 10.0.0.9 fd00::fc, " + first},
		{nil, "x1 10.0.0.9 fd00::fc, " + first},
		{[]string{"fd00::9", "10.0.0.10"}, "x1 10.0.0.10 fd00::9, x1 10.0.0.9 fd00::fc"},
		{[]string{"10.0.0.9"}, "x1 10.0.0.9 fd00::fc, x1 10.0.0.10 fd00::9"},
	} {
		s = edit(t, s, withAddresses(step.requested...))
		if got := virtual(s, "s1"); got != step.want {
			t.Errorf("requested %q: got %s, want %s", step.requested, got, step.want)
		}
	}
	for addr, want := range map[string]string{
		"10.0.0.254": "address 10.0.0.254 of network front is that of service other",
		"10.0.0.2":   "address 10.0.0.2 of network front is that of a task of service ",
		"10.0.0.255": "stands for all of 10.0.0.0/24",
		"10.9.0.1":   "address 10.9.0.1 is not in network front",
	} {
		c := inNetworks("s3", "late", "front")
		c.GetPutService().Spec.Task.Networks[0].Addresses = []string{addr}
		if _, err := storetest.TryAt(s, s.Time, c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", addr, err, want)
		}
	}
}

// TestRollbackToRemovedNetwork checks that the rollout pauses with an explanatory message.
func TestRollbackToRemovedNetwork(t *testing.T) {
	s := storetest.State(t, network("x1", "front", "10.0.0.0/24"), inNetworks("s1", "web", "front"))
	earlier := &clusterpb.SpecRecord{Spec: get(t, s).GetSpec()}
	s = edit(t, s, setNetworks())
	s = storetest.Apply(t, s, state.DeleteNetwork("x1"))
	svc := get(t, s)
	s = storetest.Apply(t, s, state.RollBack("s1", svc.GetSpecVersion(), &clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_ROLLBACK_STARTED}, earlier))
	if u := get(t, s).GetUpdate(); u.GetState() != clusterpb.UpdateStatus_STATE_PAUSED || !strings.Contains(u.GetMessage(), `cannot roll back: service web: there is no network "front"`) {
		t.Errorf("the rollout is %v", u)
	}
}

func TestVirtualGolden(t *testing.T) {
	byTasks := inNetworks("s3", "cache", "back")
	byTasks.GetPutService().Spec.EndpointMode = clusterpb.ServiceSpec_ENDPOINT_MODE_DNSRR
	s := restoreGolden(t, "virtual", commands([][]*raftpb.Change{
		{node("n1"), network("x1", "front", "10.0.0.0/24", "fd00::/64"), network("x2", "back", "10.1.0.0/24")},
		{serviceWithAliases("s1", "web", "front", "www")},
		{inNetworks("s2", "www", "front")}, // rejected
		{inNetworks("s2", "db", "front", "back"), byTasks},
		{task("t1", "s1"), assignIn("t1", "x1", "10.0.0.2"), task("t2", "s2"), assignIn("t2", "x1", "10.0.0.3")},
		{task("t3", "s1"), assignIn("t3", "x1", "10.0.0.253")}, // rejected
	}))
	s = edit(t, s, setNetworks("back"))
	if got, want := virtual(s, "s1")+"; "+virtual(s, "s2")+"; "+virtual(s, "s3"),
		"x2 10.1.0.253, x1 10.0.0.254 fd00::fe; x1 10.0.0.253 fd00::fd, x2 10.1.0.254; "; got != want {
		t.Errorf("after the restore services have %s, want %s", got, want)
	}
}

// TestAddressesAreUnique checks, under random changes, that each address has one owner and that
// every service has an address in each of its networks.
func TestAddressesAreUnique(t *testing.T) {
	networks := []string{"a", "b", "c"}
	rapid.Check(t, func(t *rapid.T) {
		first := changes(node("n1"))
		for i, name := range networks {
			first = append(first, network(name, name, fmt.Sprintf("10.%d.0.0/28", i), fmt.Sprintf("fd00:%d::/64", i+1)))
		}
		s, err := storetest.TryAt(state.NewState(), storetest.Start(), first...)
		if err != nil {
			t.Fatal(err)
		}
		for i := range 60 {
			s, _ = storetest.TryAt(s, s.Time.Add(time.Second), randomChange(t, s, i, networks)) // a rejected change has no effect
			checkAddresses(t, s)
		}
	})
}

// randomChange draws a random change that affects addresses.
func randomChange(t *rapid.T, s *state.State, i int, networks []string) *raftpb.Change {
	id := fmt.Sprintf("s%d", rapid.IntRange(0, 9).Draw(t, "service"))
	taskID := fmt.Sprintf("t%d", rapid.IntRange(0, i).Draw(t, "task"))
	switch rapid.IntRange(0, 6).Draw(t, "what") {
	case 0:
		return state.DeleteService(id)
	case 1:
		return task(fmt.Sprintf("t%d", i), id)
	case 2, 3:
		n := rapid.IntRange(0, len(networks)-1).Draw(t, "network")
		return assignIn(taskID, networks[n], fmt.Sprintf("10.%d.0.%d", n, rapid.IntRange(2, 14).Draw(t, "host")))
	case 4:
		return observe(taskID, lifecycle.Failed)
	default:
		old, _ := s.Service(id)
		c := inNetworks(id, id, rapid.SliceOfNDistinct(rapid.SampledFrom(networks), 0, 3, rapid.ID).Draw(t, "networks")...)
		c.GetPutService().Version = old.GetVersion()
		return c
	}
}

func checkAddresses(t *rapid.T, s *state.State) {
	owners := make(map[string]string)
	claim := func(owner string, list []*clusterpb.Attachment) {
		for _, a := range list {
			for _, addr := range a.GetAddresses() {
				if other := owners[addr]; other != "" {
					t.Fatalf("%s is assigned to both %s and %s", addr, other, owner)
				}
				owners[addr] = owner
				n, _ := s.Network(a.GetNetworkId())
				if !slices.ContainsFunc(n.GetSubnets(), func(p string) bool { return netip.MustParsePrefix(p).Contains(netip.MustParseAddr(addr)) }) {
					t.Fatalf("%s has %s in network %s, outside its subnets %s", owner, addr, n.GetId(), n.GetSubnets())
				}
			}
		}
	}
	for task := range s.Tasks() {
		if !lifecycle.Ended(task.GetStatus().GetState()) {
			claim(task.GetId(), task.GetAttachments())
		}
	}
	for svc := range s.Services() {
		claim(svc.GetId(), svc.GetVirtual())
		named := make(map[string]bool)
		for _, a := range svc.GetSpec().GetTask().GetNetworks() {
			named[a.GetNetwork()] = true
		}
		for task := range s.TasksOf(svc.GetId()) {
			for _, a := range task.GetAttachments() {
				if !lifecycle.Ended(task.GetStatus().GetState()) {
					// Add the key without changing its value. The service may keep a VIP while it has a task in the
					// network.
					named[a.GetNetworkId()] = named[a.GetNetworkId()]
				}
			}
		}
		for _, a := range svc.GetVirtual() {
			if _, ok := named[a.GetNetworkId()]; !ok {
				t.Fatalf("%s keeps an address in network %s, where it has no task", svc.GetId(), a.GetNetworkId())
			}
			delete(named, a.GetNetworkId())
		}
		if slices.Contains(slices.Collect(maps.Values(named)), true) {
			t.Fatalf("%s has no address in one of %v", svc.GetId(), named)
		}
	}
}

// BenchmarkPutServiceInANetwork adds one service to a network with 10,000 services.
func BenchmarkPutServiceInANetwork(b *testing.B) {
	all := changes(network("x1", "front", "10.0.0.0/16"))
	for i := range 10_000 {
		all = append(all, inNetworks(fmt.Sprintf("s%05d", i), fmt.Sprintf("web%d", i), "front"))
	}
	s := storetest.State(b, all...)
	next := inNetworks("next", "next", "front")
	for b.Loop() {
		if _, err := storetest.TryAt(s, s.Time, proto.CloneOf(next)); err != nil {
			b.Fatal(err)
		}
	}
}
