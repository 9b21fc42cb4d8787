package state_test

import (
	"fmt"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// putBalancer writes a balancer into the stack of the same name, at the stack's version. Each published number gets its
// own port. A negative number marks the port as optional.
func putBalancer(name string, version uint64, published ...int) *raftpb.Change {
	s := &clusterpb.BalancerSpec{Stack: name, Name: name, Network: "pods"}
	for i, n := range published {
		s.Ports = append(s.Ports, &clusterpb.BalancerPort{
			Name: fmt.Sprint("p", i), Port: uint32(80 + i), Target: 80, Published: []*clusterpb.PublishedPort{{Port: uint32(max(n, -n)), Optional: n < 0}},
		})
	}
	return state.ChangeStack(&raftpb.ChangeStack{Name: name, Version: version, Balancers: []*raftpb.PutBalancer{{Id: name, Spec: s}}})
}

func balancerText(s *state.State) string {
	var words []string
	for b := range state.Balancers(s) {
		words = append(append(words, b.GetId()), b.GetVirtual().GetAddresses()...)
		for _, p := range b.GetPorts() {
			for _, pub := range p.GetPublished() {
				words = append(words, fmt.Sprint(pub.GetPort()))
			}
		}
	}
	return strings.Join(words, " ")
}

// TestBalancers checks that balancers keep their VIPs and ports, and that no other object gets the same VIP or port.
func TestBalancers(t *testing.T) {
	retire := state.ChangeStack(&raftpb.ChangeStack{Name: "a", Version: 4, Retired: []*clusterpb.ObjectRef{{Kind: clusterpb.ObjectRef_KIND_BALANCER, Id: "a"}}})
	steps := []struct {
		changes []*raftpb.Change
		want    string // the balancers, or a part of the error
	}{
		{changes(cluster(), storetest.Ingress("10.0.0.0/24"), network("x", "pods", "10.1.0.0/24"), node("n"), task("t", "s")), ""},
		{changes(putBalancer("a", 0, 0, 80)), "a 10.1.0.254 32767 80"},
		{changes(service("s", "web", ingress(0)), putBalancer("b", 0, 0, -80)), "a 10.1.0.254 32767 80 b 10.1.0.253 32766"},
		{changes(putBalancer("a", 2, 0, 0, 30080)), "a 10.1.0.254 32767 32765 30080 b 10.1.0.253 32766"},
		{changes(putBalancer("c", 0, 30080)), "port 30080/tcp is published by Kubernetes Service a/a"},
		{changes(putBalancer("c", 0, 30000)), "port 30000/tcp is published by service web"},
		{changes(putBalancer("c", 0, 81, 81)), "port 81/tcp is published twice"},
		{changes(service("s2", "db", host(30080))), "port 30080/tcp is published by Kubernetes Service a/a"},
		{changes(state.AssignTask("t", "n", []*clusterpb.Attachment{{NetworkId: "x", Addresses: []string{"10.1.0.254"}}})), "in use by Kubernetes Service a/a"},
		{changes(state.DeleteNetwork("x")), "network pods is in use by Kubernetes Service a/a"},
		{changes(state.DeleteService("s"), state.DeleteNetwork("ingress")), "is in use by Kubernetes Service a/a"},
		{changes(retire, putBalancer("b", 3, 0, -30080)), "b 10.1.0.253 32766 30080"},
		{changes(putBalancer("c", 0)), "b 10.1.0.253 32766 30080 c 10.1.0.252"},
		{changes(state.ChangeStack(&raftpb.ChangeStack{Name: "c", Version: 13, Remove: true})), "b 10.1.0.253 32766 30080"},
	}
	var log [][]*raftpb.Change
	for _, step := range steps {
		log = append(log, step.changes)
	}
	s, history := state.NewState(), commands(log)
	for i, cmd := range history {
		var out state.Outcome
		if s, out = s.Apply(uint64(i+1), cmd); out.Err != nil && (steps[i].want == "" || !strings.Contains(out.Err.Error(), steps[i].want)) {
			t.Fatalf("step %d: %v, want %q", i+1, out.Err, steps[i].want)
		}
		if got := balancerText(s); out.Err == nil && got != steps[i].want {
			t.Fatalf("step %d: %q, want %q", i+1, got, steps[i].want)
		}
	}
	if restored := restoreGolden(t, "balancer", history); balancerText(restored) != balancerText(s) || !restored.AddressUsed("10.1.0.253") {
		t.Errorf("the snapshot has %q, want %q", balancerText(restored), balancerText(s))
	}
}
