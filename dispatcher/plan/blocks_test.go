package plan

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// blockWorld has nodes n1 to n3, with the blocks 10.1.0.0/24 to 10.1.2.0/24, and a service "batch" without ports.
func blockWorld(t *testing.T, stateFormat uint32) *world {
	t.Helper()
	w := &world{t: t, st: state.NewState(), received: map[string]*node{}}
	w.apply(state.CreateCluster(&raftpb.CreateCluster{Id: "c", Spec: &clusterpb.ClusterSpec{}}), state.RaiseFormat(stateFormat, nil), storetest.Ingress("10.0.0.0/15"))
	w.apply(slices.Concat(addNode("n1"), addNode("n2"), addNode("n3"))...)
	w.apply(addService("web", 8111), state.PutService(&raftpb.PutService{Id: "batch", Spec: &clusterpb.ServiceSpec{Name: "batch", Task: &clusterpb.TaskSpec{}}}))
	w.plan = First(w.st, w.st.Index)
	w.send("n1")
	return w
}

func batchTask(id, nodeID, addr string) []*raftpb.Change {
	return []*raftpb.Change{
		state.CreateTask(&clusterpb.Task{Id: id, ServiceId: "batch", Desired: lifecycle.Running}), state.AssignTask(id, nodeID, storetest.Attached(addr)),
	}
}

func TestBlocks(t *testing.T) {
	w := blockWorld(t, format.Third)
	expect := func(step, want string, changes ...*raftpb.Change) {
		t.Helper()
		w.apply(changes...)
		var got []string
		for _, p := range w.send("n1").GetPeers() {
			got = append(got, fmt.Sprint(p.GetId(), p.GetBlocks(), network.Addresses(p.GetAttachments())))
		}
		if got := strings.Join(got, ", "); got != want {
			t.Errorf("%s: n1 received %q, want %q", step, got, want)
		}
	}
	setRoutes := func(routes ...*clusterpb.Route) *raftpb.Change {
		svc, _ := w.st.Service("batch")
		return edited(svc, func(s *clusterpb.ServiceSpec) { s.Routes = routes })
	}
	expect("a task in its node's block", "", batchTask("a", "n2", "10.1.1.5")...)
	expect("its first route", "n2[10.1.1.0/24] [10.1.1.5]", setRoutes(&clusterpb.Route{Host: "example.org", Port: 80}))
	expect("its last route is removed", "", setRoutes())
	expect("a task with a shared address", "n2[10.1.1.0/24] [10.0.0.2 10.1.1.5]", batchTask("b", "n2", "10.0.0.2")...)
	expect("the formerly routed task exits", "n2[10.1.1.0/24] [10.0.0.2]", taskIs("a", lifecycle.Failed))
	expect("a task with a port", "n3[10.1.2.0/24] [10.1.2.1]", addTask("c", "web", 8111), state.AssignTask("c", "n3", storetest.Attached("10.1.2.1")))
	expect("another task in that block", "", batchTask("d", "n3", "10.1.2.2")...)
	expect("n1 borrows from that block", "n3[] [10.1.2.1 10.1.2.2]", batchTask("e", "n1", "10.1.2.3")...)
	expect("the borrower exits", "n3[10.1.2.0/24] [10.1.2.1 10.1.2.2]", taskIs("e", lifecycle.Failed))
}

func TestNoBlocksBeforeTheUpgradeIsFinalized(t *testing.T) {
	w := blockWorld(t, format.Second)
	w.apply(batchTask("a", "n2", "10.1.1.5")...)
	if a := w.send("n1"); text(a) != " | n2[10.1.1.5] | " || len(a.GetPeers()[0].GetBlocks()) > 0 {
		t.Errorf("n1 received %v, want the address and no block", a.GetPeers())
	}
}

// TestNoBlocksWhileANodeIgnoresThem adds a worker of an older release to a cluster with the newest format.
func TestNoBlocksWhileANodeIgnoresThem(t *testing.T) {
	w := blockWorld(t, format.Third)
	w.apply(batchTask("a", "n2", "10.1.1.5")...)
	w.apply(addNode("old")[0], state.ObserveNode(&raftpb.ObserveNode{
		Id: "old", Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_READY}, Description: &clusterpb.NodeDescription{DataAddr: "192.0.2.9"},
	}))
	expect := func(step, want string) {
		t.Helper()
		w.send("old")
		p := w.received["old"].peers["n2"]
		if got := fmt.Sprint(p.GetBlocks(), network.Addresses(p.GetAttachments())); got != want {
			t.Errorf("%s: the worker has %s for n2, want %s", step, got, want)
		}
	}
	expect("joined", "[] [10.1.1.5]")
	w.apply(batchTask("b", "n2", "10.1.1.6")...)
	expect("another task", "[] [10.1.1.5 10.1.1.6]")
	w.apply(nodeIs("old", clusterpb.NodeStatus_STATE_READY))
	w.apply(batchTask("c", "n2", "10.1.1.7")...)
	expect("upgraded", "[10.1.1.0/24] [10.1.1.5 10.1.1.6]")
}
