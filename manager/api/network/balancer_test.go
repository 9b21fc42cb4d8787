package network

import (
	"net/netip"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/port"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// TestPlaceOfBalancer traces connections to a balancer that selects the tasks of an isolated service.
func TestPlaceOfBalancer(t *testing.T) {
	st := cluster(t)
	db, _ := st.Service("s2")
	st, out := st.Apply(st.Index+1, &raftpb.Command{Changes: []*raftpb.Change{state.ChangeStack(&raftpb.ChangeStack{
		Name: "shop",
		Services: []*raftpb.PutService{{Id: "s2", Version: db.GetVersion(), Spec: &clusterpb.ServiceSpec{
			Name: "db", Task: db.GetSpec().GetTask(), Labels: map[string]string{stack.Label: "shop"}, Isolated: true,
			AllowFrom: []*clusterpb.Caller{{Tasks: &clusterpb.TaskSelector{}, Protocol: clusterpb.Port_PROTOCOL_TCP, Port: 6379}},
		}}},
		Balancers: []*raftpb.PutBalancer{{Id: "b", Spec: &clusterpb.BalancerSpec{
			Stack: "shop", Name: "cache", Network: "front", Selector: &clusterpb.Selector{},
			Ports: []*clusterpb.BalancerPort{{Port: 80, Target: 6379, Published: []*clusterpb.PublishedPort{{Port: 30080}}}, {Port: 81, Target: 6380}},
		}}},
	})}})
	if out.Err != nil {
		t.Fatal(out.Err)
	}
	from, _ := st.Task("t1")
	b, _ := state.Balancer(st, "b")
	vip := b.GetVirtual().GetAddresses()[0]
	for text, want := range map[string]struct {
		target uint32
		denial string
	}{
		vip + ":80":       {6379, ""},
		vip + ":81":       {6380, "the network policy of service db does not allow web to connect to port 6380/tcp"},
		vip + ":82":       {0, "Kubernetes Service shop/cache has no port 82/tcp"},
		"192.0.2.2:30080": {6379, ""},
	} {
		to := netip.MustParseAddrPort(text)
		p, target := placeOf(st, from, to.Addr(), port.TCP(uint32(to.Port()))), uint32(0)
		if len(p.backends) == 1 {
			target = p.backends[0].port
		}
		if target != want.target || p.denial != want.denial || !strings.Contains(p.name+p.publisher, "shop/cache") {
			t.Errorf("%s: %+v, want %+v", text, p, want)
		}
	}
}
