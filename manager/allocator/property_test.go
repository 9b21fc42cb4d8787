package allocator

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// world is a cluster model to which operations are applied in any order.
type world struct {
	state   *state.State
	leader  *Allocator
	created int // number of objects created, for their IDs
}

// try applies changes. Rejected changes have no effect.
func (w *world) try(changes ...*raftpb.Change) error {
	next, err := storetest.TryAt(w.state, w.state.Time.Add(time.Second), changes...)
	w.state = next
	return err
}

func (w *world) id() string {
	w.created++
	return fmt.Sprintf("x%04d", w.created)
}

// drawID draws a random ID from the objects in all. It returns "" if there are none.
func drawID[T interface{ GetId() string }](t *rapid.T, all func(func(T) bool)) string {
	ids := []string{""}
	for v := range all {
		ids = append(ids, v.GetId())
	}
	return rapid.SampledFrom(ids[min(1, len(ids)-1):]).Draw(t, "id")
}

var names = []string{"a", "b", "c", "d"}

// createNetwork creates a single-stack or dual-stack network of 5 to 13 hosts, optionally with a
// range and reserved addresses.
func (w *world) createNetwork(t *rapid.T) {
	name := rapid.SampledFrom(names).Draw(t, "name")
	n := slices.Index(names, name) + 1
	v4 := &clusterpb.SubnetSpec{Subnet: fmt.Sprintf("10.%d.0.0/28", n), Reserved: make(map[string]string)}
	if rapid.Bool().Draw(t, "range") {
		v4.Range = fmt.Sprintf("10.%d.0.%d/29", n, 8*rapid.IntRange(0, 1).Draw(t, "half"))
	}
	for _, host := range rapid.SliceOfN(rapid.IntRange(0, 15), 0, 3).Draw(t, "reserved") {
		v4.Reserved[fmt.Sprintf("10.%d.0.%d", n, host)] = "router"
	}
	spec, subnets := &clusterpb.NetworkSpec{Name: name, Subnets: []*clusterpb.SubnetSpec{v4}}, []string{v4.GetSubnet()}
	if rapid.Bool().Draw(t, "ipv6") {
		v6 := &clusterpb.SubnetSpec{Subnet: fmt.Sprintf("fd0%d::/64", n), Reserved: map[string]string{fmt.Sprintf("fd0%d::3", n): "router"}}
		spec.Subnets, subnets = append(spec.Subnets, v6), append(subnets, v6.GetSubnet())
	}
	_ = w.try(state.CreateNetwork(&raftpb.CreateNetwork{Id: w.id(), Spec: spec, Subnets: subnets}))
}

// putService creates a service in some networks, or changes the networks of an existing one.
func (w *world) putService(t *rapid.T) {
	svc, ok := w.state.Service(drawID(t, w.state.Services()))
	if !ok || rapid.Bool().Draw(t, "new") {
		id := w.id()
		svc = &clusterpb.Service{Id: id, Spec: &clusterpb.ServiceSpec{Name: "s" + id}}
	}
	in := rapid.SliceOfNDistinct(rapid.SampledFrom(names), 0, 3, rapid.ID[string]).Draw(t, "networks")
	_ = w.try(storetest.PutService(&clusterpb.Service{Id: svc.GetId(), Version: svc.GetVersion(), Spec: &clusterpb.ServiceSpec{
		Name: svc.GetSpec().GetName(), Task: &clusterpb.TaskSpec{Networks: storetest.Networks(in...)},
		EndpointMode: rapid.SampledFrom([]clusterpb.ServiceSpec_EndpointMode{clusterpb.ServiceSpec_ENDPOINT_MODE_VIP, clusterpb.ServiceSpec_ENDPOINT_MODE_DNSRR}).Draw(t, "mode"),
	}}))
}

func (w *world) createTasks(t *rapid.T) {
	if svc, ok := w.state.Service(drawID(t, w.state.Services())); ok {
		for range rapid.IntRange(1, 4).Draw(t, "tasks") {
			_ = w.try(state.CreateTask(&clusterpb.Task{Id: w.id(), ServiceId: svc.GetId(), Spec: svc.GetSpec().GetTask(), Desired: lifecycle.Running}))
		}
	}
}

// schedule allocates addresses to all pending tasks, like one scheduler pass. The state must accept
// every allocation, and an allocation may fail only if no address was available.
func (w *world) schedule(t *rapid.T) {
	pass := w.leader.On(w.state)
	var changes []*raftpb.Change
	var failed []*clusterpb.Task
	var errs []error
	for waiting := range w.state.UnassignedTasks() {
		attachments, err := pass.Attach(waiting)
		if err != nil {
			failed, errs = append(failed, waiting), append(errs, err)
			continue
		}
		var in []string
		for _, a := range attachments {
			n, _ := w.state.Network(a.GetNetworkId())
			in = append(in, n.GetSpec().GetName())
		}
		want := []string{network.Ingress}
		for _, a := range waiting.GetSpec().GetNetworks() {
			want = append(want, a.GetNetwork())
		}
		if !slices.Equal(in, want) {
			t.Fatalf("a task that needs networks %v is attached to %v", want, in)
		}
		changes = append(changes, state.AssignTask(waiting.GetId(), "n1", attachments))
	}
	if err := w.try(changes...); err != nil {
		t.Fatalf("the allocator's result was rejected: %v", err)
	}
	for i, task := range failed {
		if !w.lacks(task) {
			t.Fatalf("got %v although every network has free addresses", errs[i])
		}
	}
}

// lacks reports whether a network of the task is gone or full.
func (w *world) lacks(task *clusterpb.Task) bool {
	for _, name := range append([]string{network.Ingress}, names...) {
		if name != network.Ingress && !slices.ContainsFunc(task.GetSpec().GetNetworks(), func(a *clusterpb.AttachmentSpec) bool { return a.GetNetwork() == name }) {
			continue
		}
		n, exists := w.state.NetworkByName(name)
		free := false
		for addrs := range network.HostsOf(n).Below(0) {
			free = free || !slices.ContainsFunc(addrs, func(a netip.Addr) bool { return w.state.AddressUsed(a.String()) })
		}
		if !exists || !free {
			return true
		}
	}
	return false
}

// check fails if an address is assigned twice or must not be assigned at all.
func (w *world) check(t *rapid.T) {
	holders := make(map[string]string)
	claim := func(owner string, list []*clusterpb.Attachment) {
		for _, a := range list {
			n, ok := w.state.Network(a.GetNetworkId())
			if !ok {
				t.Fatalf("%s is in network %s, which is gone", owner, a.GetNetworkId())
			}
			if len(a.GetAddresses()) != len(n.GetSubnets()) {
				t.Fatalf("%s has %v in %v", owner, a.GetAddresses(), n.GetSubnets())
			}
			for i, addr := range a.GetAddresses() {
				if other := holders[addr]; other != "" {
					t.Fatalf("%s and %s share the address %s", other, owner, addr)
				}
				holders[addr] = owner
				if reason := unassignableReason(n, i, addr); reason != "" {
					t.Fatalf("%s has %s: %s", owner, addr, reason)
				}
			}
		}
	}
	for task := range w.state.Tasks() {
		if !lifecycle.Ended(task.GetStatus().GetState()) {
			claim("task "+task.GetId(), task.GetAttachments())
		}
	}
	for svc := range w.state.Services() {
		claim("service "+svc.GetId(), svc.GetVirtual())
	}
}

// unassignableReason returns the reason why an address of the ith subnet must not be assigned, according to
// the documented rules for networks.
func unassignableReason(n *clusterpb.Network, i int, text string) string {
	addr, subnet := netip.MustParseAddr(text), netip.MustParsePrefix(n.GetSubnets()[i])
	switch {
	case !subnet.Contains(addr):
		return "outside the subnet " + subnet.String()
	case addr == subnet.Addr(), addr.Is4() && !subnet.Contains(addr.Next()):
		return "the network address or the broadcast address"
	}
	if len(n.GetSpec().GetSubnets()) <= i {
		return ""
	}
	requested := n.GetSpec().GetSubnets()[i]
	if requested.GetRange() != "" && !netip.MustParsePrefix(requested.GetRange()).Contains(addr) {
		return "outside the range " + requested.GetRange()
	}
	return requested.GetReserved()[text]
}

// TestAddressesProperty checks that no sequence of operations assigns an address twice, assigns an address outside the
// network's range, or assigns a reserved address.
func TestAddressesProperty(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := &world{state: state.NewState(), leader: New()}
		if err := w.try(storetest.Ingress("10.0.0.0/28", "fd00::/64"), state.PutNode(&raftpb.PutNode{Id: "n1"})); err != nil {
			t.Fatal(err)
		}
		end := func(t *rapid.T) {
			_ = w.try(state.ObserveTask(drawID(t, w.state.Tasks()), &clusterpb.TaskStatus{State: lifecycle.Failed}))
		}
		t.Repeat(map[string]func(*rapid.T){
			"create a network":  w.createNetwork,
			"remove a network":  func(t *rapid.T) { _ = w.try(state.DeleteNetwork(drawID(t, w.state.Networks()))) },
			"put a service":     w.putService,
			"remove a service":  func(t *rapid.T) { _ = w.try(state.DeleteService(drawID(t, w.state.Services()))) },
			"create tasks":      w.createTasks,
			"schedule":          w.schedule,
			"end a task":        end,
			"end another":       end,
			"forget a task":     func(t *rapid.T) { _ = w.try(state.DeleteTask(drawID(t, w.state.Tasks()))) },
			"change the leader": func(*rapid.T) { w.leader = New() },
			"":                  w.check,
		})
	})
}
