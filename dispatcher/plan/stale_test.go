package plan

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

const (
	nodeReady        = clusterpb.NodeStatus_STATE_READY
	nodeDown         = clusterpb.NodeStatus_STATE_DOWN
	nodeDisconnected = clusterpb.NodeStatus_STATE_DISCONNECTED
)

// currentNodeIs is like nodeIs, for a node that handles stale peers.
func currentNodeIs(id string, s clusterpb.NodeStatus_State) *raftpb.Change {
	c := nodeIs(id, s)
	c.GetObserveNode().GetDescription().HandlesStalePeers = true
	return c
}

// newStaleWorld returns three current nodes, and a service with a route and the running task t1 on n1.
func newStaleWorld(t *testing.T) *world {
	t.Helper()
	w := newWorld(t, state.RaiseFormat(format.Newest, nil))
	for _, id := range []string{"n1", "n2", "n3"} {
		w.apply(addNode(id)[0], currentNodeIs(id, nodeReady))
	}
	w.apply(addService("web", 80))
	w.apply(runsOn("t1", "n1", "10.0.0.1")...)
	w.send("n3")
	return w
}

func runsOn(id, node, addr string) []*raftpb.Change {
	return []*raftpb.Change{addTask(id, "web", 80), state.AssignTask(id, node, storetest.Attached(addr)), taskIs(id, lifecycle.Running)}
}

func TestDownNodeStaysInTheMesh(t *testing.T) {
	w := newStaleWorld(t)
	expect := func(step, want string, changes ...*raftpb.Change) {
		t.Helper()
		w.apply(changes...)
		if got := text(w.send("n3")); got != want {
			t.Errorf("%s: got %q, want %q", step, got, want)
		}
	}
	expect("its task is the last one", " | n1[10.0.0.1] | ", currentNodeIs("n1", nodeDown))
	listens := func(silentPorts ...uint32) *raftpb.Change {
		return state.ObserveTask("t2", &clusterpb.TaskStatus{State: lifecycle.Running, Containers: []*clusterpb.ContainerStatus{{SilentPorts: silentPorts}}})
	}
	expect("a successor does not listen yet", " | n2[10.0.0.2] | ", append(runsOn("t2", "n2", "10.0.0.2"), listens(80))...)
	expect("it listens", " |  | 80=t2", listens())
	expect("the successor's node is down too", " | n2[10.0.0.2] | 80=t1+t2", currentNodeIs("n2", nodeDown))
	expect("it returns", " | n2[10.0.0.2] | 80=t2", currentNodeIs("n2", nodeReady))
	expect("the task is given up", " | n1[] | ", state.SetDesired("t1", lifecycle.Shutdown, ""))
	if p := w.received["n3"].peers["n1"]; !p.GetDown() || !slices.Equal(p.GetRetired(), []string{"10.0.0.1"}) {
		t.Errorf("the peer is %v, want it down with a retired address", p)
	}
	expect("the task can drain after the return", " | n1[10.0.0.1] | ", currentNodeIs("n1", nodeReady))
	expect("removal", " | -n1 | ", currentNodeIs("n1", nodeDown), state.DeleteNode("n1", nil))
}

// An older node would accept a stale node's connections to reused addresses, and send connections to a dead one.
func TestDownNodeLeavesTheMeshWhileAnOlderNodeIsUp(t *testing.T) {
	w := newStaleWorld(t)
	w.apply(currentNodeIs("n1", nodeDown))
	for _, step := range []struct {
		name   string
		change *raftpb.Change
		stays  bool
	}{
		{"an older node is up", nodeIs("n2", nodeReady), false},
		{"it restarts", nodeIs("n2", nodeDisconnected), false},
		{"it is down", nodeIs("n2", nodeDown), true},
		{"it is upgraded", currentNodeIs("n2", nodeReady), true},
		{"the down node is older", nodeIs("n1", nodeDown), false},
	} {
		w.apply(step.change)
		w.send("n3")
		n := w.received["n3"]
		hasEndpoint := len(w.plan.Set("n3").Full().GetPorts()[0].GetEndpoints()) > 0
		if isPeer := n.peers["n1"] != nil; isPeer != step.stays || hasEndpoint != step.stays {
			t.Errorf("%s: the down node is a peer: %t, and has an endpoint: %t; want %t", step.name, isPeer, hasEndpoint, step.stays)
		}
	}
}

func TestStalePeerHasTheStartOfItsSilence(t *testing.T) {
	w, at := newStaleWorld(t), time.Unix(900, 0)
	for _, status := range []*clusterpb.NodeStatus{
		{State: nodeDisconnected, Since: timestamppb.New(at)},
		{State: nodeDown, Since: timestamppb.New(at.Add(30 * time.Second)), Silence: durationpb.New(6 * time.Second)}, // by a new leader
		{State: nodeReady},
		{State: nodeDown, Since: timestamppb.New(at.Add(3 * time.Second)), Silence: durationpb.New(3 * time.Second)},
	} {
		w.apply(state.ObserveNode(&raftpb.ObserveNode{Id: "n1", Status: status}))
		w.send("n3")
		got, isStale := w.received["n3"].peers["n1"].GetStaleSince(), status.GetState() != nodeReady
		if (got != nil) != isStale || isStale && !got.AsTime().Equal(at) {
			t.Errorf("%s: stale since %v, want %s if it has no session", status.GetState(), got, at)
		}
	}
}

// The managers cannot tell whether the task of a down node responds, so it must not hide a route without backends.
func TestRouteEndpointsOmitDownNodes(t *testing.T) {
	w := newStaleWorld(t)
	w.setRoutes("web", &clusterpb.Route{Host: "shop", Port: 80})
	w.apply(currentNodeIs("n1", nodeDown))
	if sent := w.plan.mesh.hosts.Get("shop").GetRoutes()[0].GetEndpoints(); len(sent) != 1 {
		t.Errorf("nodes get the endpoints %v, want the task", sent)
	}
	for h := range w.st.Hosts() {
		if got := RouteEndpoints(w.st, h.GetRoutes()[0]); len(got) > 0 {
			t.Errorf("the route has the backends %v", got)
		}
	}
}
