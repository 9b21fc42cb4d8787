package network

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/port"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// cluster returns a state with web and db in network front. db publishes a port, and its second
// task is not running yet.
func cluster(t *testing.T) *state.State {
	t.Helper()
	changes := []*raftpb.Change{
		state.CreateCluster(&raftpb.CreateCluster{Id: "c1", Spec: &clusterpb.ClusterSpec{}}),
		storetest.Ingress("10.128.0.0/16"), storetest.Network("x1", "front", "10.129.0.0/24"),
	}
	for i, host := range []string{"one", "two"} {
		id := fmt.Sprintf("n%d", i+1)
		changes = append(changes, state.PutNode(&raftpb.PutNode{Id: id}), state.ObserveNode(&raftpb.ObserveNode{
			Id: id, Description: &clusterpb.NodeDescription{Hostname: host, DataAddr: fmt.Sprintf("192.0.2.%d", i+1)},
			Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_READY},
		}))
	}
	published := &clusterpb.Port{Protocol: clusterpb.Port_PROTOCOL_TCP, Published: 8111, Target: 6379}
	for _, s := range []struct {
		id, name string
		ports    []*clusterpb.Port
	}{{"s1", "web", nil}, {"s2", "db", []*clusterpb.Port{published}}} {
		changes = append(changes, state.PutService(&raftpb.PutService{Id: s.id, Spec: &clusterpb.ServiceSpec{
			Name: s.name, Task: &clusterpb.TaskSpec{Networks: []*clusterpb.AttachmentSpec{{Network: "front", Aliases: []string{"the-" + s.name}}}}, Ports: s.ports,
		}}))
	}
	for i, task := range []*clusterpb.Task{
		{Id: "t1", ServiceId: "s1", ServiceName: "web", Slot: 1},
		{Id: "t2", ServiceId: "s2", ServiceName: "db", Slot: 1, Ports: []*clusterpb.Port{published}},
		{Id: "t3", ServiceId: "s2", ServiceName: "db", Slot: 2, Ports: []*clusterpb.Port{published}},
	} {
		task.Desired = lifecycle.Running
		observed := lifecycle.Running
		if task.GetId() == "t3" {
			observed = lifecycle.Preparing
		}
		changes = append(changes, state.CreateTask(task), state.AssignTask(task.GetId(), fmt.Sprintf("n%d", 1+i%2), []*clusterpb.Attachment{
			{NetworkId: "ingress", Addresses: []string{fmt.Sprintf("10.128.0.%d", i+2)}},
			{NetworkId: "x1", Addresses: []string{fmt.Sprintf("10.129.0.%d", i+2)}},
		}), state.ObserveTask(task.GetId(), &clusterpb.TaskStatus{State: observed, Message: "pulling"}))
	}
	return storetest.State(t, changes...)
}

func TestPlaceOf(t *testing.T) {
	st := cluster(t)
	from, err := sourceTask(st, "web")
	if err != nil {
		t.Fatal(err)
	}
	db, _ := st.Service("s2")
	for text, want := range map[string]string{
		"127.0.0.1:80":   "web.1 itself; web.1 on one at 80",
		"10.129.0.2:80":  "web.1 itself; web.1 on one at 80",
		"10.129.0.3:80":  "db.1 in network front; db.1 on two at 80",
		"10.128.0.3:80":  "db.1 in network ingress; db.1 on two at 80",
		"10.129.0.99:80": "in network front, but not assigned",
		db.GetVirtual()[0].GetAddresses()[0] + ":80": "service db in network front; db.1 on two at 80; db.2 is preparing: pulling",
		"192.0.2.1:8111":     "node one, where service db publishes that port; db.1 on two at 6379; db.2 is preparing: pulling",
		"192.0.2.1:8111/udp": "node one, where no service publishes that port",
		"192.0.2.2:22":       "node two, where no service publishes that port",
		"198.51.100.7:443":   "outside of the cluster",
	} {
		to, err := port.ParseDestination(text)
		if err != nil {
			t.Fatal(err)
		}
		p := placeOf(st, from, netip.MustParseAddr(to.Host), to.Port)
		got := []string{p.String()}
		for _, e := range p.backends {
			got = append(got, fmt.Sprintf("%s on %s at %d", e.task, e.node, e.port))
		}
		if got := strings.Join(append(got, p.idle...), "; "); got != want {
			t.Errorf("%s is %q, want %q", text, got, want)
		}
	}
}

func TestUnresolvedServiceOf(t *testing.T) {
	st := cluster(t)
	for _, name := range []string{"db", "DB", "tasks.db", "all.tasks.db", "db.1", "1.db", "the-db"} {
		if a := unresolvedServiceOf(st, name); a == nil || a.name != "db" || !slices.Equal(a.networks, []string{"front"}) || len(a.backends) != 1 {
			t.Errorf("unresolvedServiceOf(%q) = %+v", name, a)
		}
	}
	for _, name := range []string{"dc", "db.example.com", "db.x", "1"} {
		if a := unresolvedServiceOf(st, name); a != nil {
			t.Errorf("unresolvedServiceOf(%q) = %+v", name, a)
		}
	}
}

func TestSourceTask(t *testing.T) {
	st := cluster(t)
	for ref, want := range map[string]string{"db": "t2", "s2": "t2", "t2": "t2", "t3": "task db.2 is not running", "no": `no service or task "no"`} {
		got, err := sourceTask(st, ref)
		if err == nil && got.GetId() != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s is %s, %v; want %s", ref, got.GetId(), err, want)
		}
	}
}

// TestNetworkPolicyDenial covers connections from a task that the destination service's network policy denies.
func TestNetworkPolicyDenial(t *testing.T) {
	st := cluster(t)
	db, _ := st.Service("s2")
	db = proto.CloneOf(db)
	db.Spec.AllowFrom = []*clusterpb.Caller{{From: "web", Port: 6379, Protocol: clusterpb.Port_PROTOCOL_TCP}}
	db.Spec.Ports[0].Allow = []string{"192.0.2.0/24"}
	st = storetest.Apply(t, st, storetest.PutService(db))
	from, err := sourceTask(st, "web")
	if err != nil {
		t.Fatal(err)
	}
	denied := `service db does not allow web to connect to port 80/tcp: allow it with "muster service update --allow-from-add web db"`
	for text, want := range map[string]string{
		"10.129.0.3:6379": "",
		"10.129.0.3:80":   denied,
		db.GetVirtual()[0].GetAddresses()[0] + ":80": denied,
		"192.0.2.1:8111": "service db publishes port 8111/tcp only for 192.0.2.0/24",
	} {
		to, err := port.ParseDestination(text)
		if err != nil {
			t.Fatal(err)
		}
		if got := placeOf(st, from, netip.MustParseAddr(to.Host), to.Port).denial; got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}
