package nodes

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/jointoken"
	nodepb "github.com/muster/muster/proto/node/v1"
)

func managerJoinRequest(c *cluster.Cluster) *nodepb.JoinClusterRequest {
	return &nodepb.JoinClusterRequest{Token: c.Tokens.Manager, Availability: scenario.Drain}
}

// voters returns the number of voting managers, as reported by one of them.
func voters(ctx context.Context, t *testing.T, c *cluster.Cluster) (n int) {
	t.Helper()
	list, err := controlpb.NewNodeServiceClient(c.Control()).ListNodes(ctx, &controlpb.ListNodesRequest{})
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range list.GetNodes() {
		if v.GetManager() == controlpb.NodeView_REACHABILITY_REACHABLE {
			n++
		}
	}
	return n
}

func TestJoinAsWorker(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Idle: 1}, func(ctx context.Context, c *cluster.Cluster) {
		c.CreateService("web", 1)
		time.Sleep(time.Minute)
		if got := len(c.Serving("web")); got != 0 {
			t.Fatalf("%d tasks are running although no node is eligible, want 0", got)
		}
		n := c.Nodes["i1"]
		if err := n.Join(ctx, scenario.WorkerJoinRequest(c)); err != nil {
			t.Fatal(err)
		}
		if known, _ := c.State().Node(n.ID); known.GetRole() != clusterpb.NodeRole_NODE_ROLE_WORKER || known.GetStatus().GetState() != scenario.Ready {
			t.Errorf("the node joined as %v, want a ready worker", known)
		}
		c.Eventually("a task on the new node", func() bool { return len(scenario.ServingTaskIDs(c, "web", n)) == 1 })
		if err := n.Join(ctx, scenario.WorkerJoinRequest(c)); !errdefs.IsFailedPrecondition(err) {
			t.Errorf("second join: %v, want failed precondition", err)
		}
		// The node is still a member after a restart.
		before := scenario.IDs(c.Serving("web"))
		c.Crash(n)
		c.Restart(n)
		time.Sleep(time.Minute)
		if !scenario.ContainsAll(scenario.IDs(c.Serving("web")), before...) {
			t.Error("the node's task was replaced after its daemon restarted")
		}
	})
}

// TestJoinAsManager checks that a node that joins as a manager votes and can become leader.
func TestJoinAsManager(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Idle: 2}, func(ctx context.Context, c *cluster.Cluster) {
		c.CreateService("web", 1)
		for _, name := range []string{"i1", "i2"} {
			if err := c.Nodes[name].Join(ctx, managerJoinRequest(c)); err != nil {
				t.Fatal(err)
			}
		}
		if got := voters(ctx, t, c); got != 3 {
			t.Fatalf("got %d voters, want 3", got)
		}
		c.Isolate(c.Nodes["m1"])
		leader := c.Leader()
		if leader == c.Nodes["m1"] {
			t.Fatal("the isolated manager is still the leader")
		}
		if _, err := scenario.Services(c.On(leader)).ScaleService(ctx, &controlpb.ScaleServiceRequest{Service: "web", Replicas: 2}); err != nil {
			t.Errorf("write without the first manager: %v", err)
		}
		c.Eventually("two tasks", func() bool { return len(c.Serving("web")) == 2 })
	})
}

// TestJoinRefused checks that a rejected join leaves no state on either side.
func TestJoinRefused(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Idle: 2}, func(ctx context.Context, c *cluster.Cluster) {
		n, other := c.Nodes["i1"], c.Nodes["i2"]
		ours := c.Tokens
		if err := other.Found(ctx, &nodepb.InitClusterRequest{}); err != nil {
			t.Fatal(err)
		}
		theirs := c.Tokens
		root := c.StateOn(c.Nodes["m1"]).Cluster().GetRootCa()
		wrong, err := jointoken.Make(root, jointoken.NewSecret())
		if err != nil {
			t.Fatal(err)
		}
		nodes := len(scenario.NodesOf(c))
		tests := map[string]struct {
			request *nodepb.JoinClusterRequest
			is      func(error) bool
			wantErr string
		}{
			"wrong secret":                      {&nodepb.JoinClusterRequest{Token: wrong}, errdefs.IsPermissionDenied, "token"},
			"other cluster":                     {&nodepb.JoinClusterRequest{Token: theirs.Worker}, errdefs.IsPermissionDenied, "a different cluster"},
			"malformed token":                   {&nodepb.JoinClusterRequest{Token: "secret"}, errdefs.IsInvalidArgument, "token"},
			"no manager at the address":         {&nodepb.JoinClusterRequest{Token: ours.Worker, RemoteAddr: "192.0.2.99"}, errdefs.IsUnavailable, "cannot reach a manager"},
			"advertise address not on the host": {&nodepb.JoinClusterRequest{Token: ours.Worker, AdvertiseAddr: "203.0.113.1"}, errdefs.IsInvalidArgument, "is not assigned to an interface"},
		}
		for name, tt := range tests {
			if err := n.Join(ctx, tt.request); !tt.is(err) || !strings.Contains(err.Error(), tt.wantErr) {
				t.Errorf("%s: %v, want an error with %q", name, err, tt.wantErr)
			}
			status, err := n.Local().GetStatus(ctx, &nodepb.GetStatusRequest{})
			if err != nil || status.GetState() != nodepb.GetStatusResponse_STATE_INACTIVE {
				t.Errorf("%s: node status afterwards = %v, %v; want inactive", name, status, err)
			}
		}
		if got := len(scenario.NodesOf(c)); got != nodes {
			t.Errorf("the cluster has %d nodes, want %d as before", got, nodes)
		}
		c.Destroy(other)
	})
}

// TestEveryMethodRestrictsItsCallers calls every method on the control ports of a leader, a follower
// and a worker.
func TestEveryMethodRestrictsItsCallers(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		w1 := c.Nodes["w1"]
		own, err := w1.Credentials()
		if err != nil {
			t.Fatal(err)
		}
		callers := map[call.Callers]*mtls.Credentials{call.Worker: own, call.Anonymous: nil}
		w2 := c.Nodes["w2"]
		for _, to := range []*cluster.Node{c.Leader(), c.Others(c.Leader())[0], w2} {
			for kind, as := range callers {
				conn, err := w1.Connect(to, as)
				if err != nil {
					t.Fatal(err)
				}
				calls := 0
				scenario.ForEachMethod(func(name string, rule call.Rule) {
					if rule.Callers&kind != 0 {
						return
					}
					calls++
					err := scenario.Invoke(ctx, conn, name)
					if !errdefs.IsPermissionDenied(err) {
						t.Errorf("%s calling %s on %s: %v, want permission denied", kind, name, to.Name, err)
					}
				})
				if calls < 10 {
					t.Errorf("only %d methods are denied to %s, want at least 10", calls, kind)
				}
				if err := conn.Close(); err != nil {
					t.Error(err)
				}
			}
		}
	})
}

// TestRemovedNodeIsRefused checks that a removed node's certificate is rejected, even on existing
// connections.
func TestRemovedNodeIsRefused(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		c.CreateService("web", 2)
		c.Eventually("two tasks", func() bool { return len(c.Serving("web")) == 2 })
		w1 := c.Nodes["w1"]
		own, err := w1.Credentials()
		if err != nil {
			t.Fatal(err)
		}
		var open []*grpc.ClientConn
		for _, m := range c.Managers() {
			conn, err := w1.Connect(m, own)
			if err != nil {
				t.Fatal(err)
			}
			open = append(open, conn)
			if err := scenario.Invoke(ctx, conn, "/ca.v1.CAService/GetRootCA"); err != nil {
				t.Fatalf("call before the node's removal: %v", err)
			}
		}
		if _, err := controlpb.NewNodeServiceClient(c.Control()).RemoveNode(ctx, &controlpb.RemoveNodeRequest{Node: "w1", Force: true}); err != nil {
			t.Fatal(err)
		}
		c.Eventually("both tasks on the other node", func() bool { return len(scenario.ServingTaskIDs(c, "web", c.Nodes["w2"])) == 2 })
		for i, m := range c.Managers() {
			scenario.ForEachMethod(func(name string, _ call.Rule) {
				if err := scenario.Invoke(ctx, open[i], name); !errdefs.IsPermissionDenied(err) {
					t.Errorf("%s on %s: %v", name, m.Name, err)
				}
			})
			conn, err := w1.Connect(m, own)
			if err != nil {
				t.Fatal(err)
			}
			if err := scenario.Invoke(ctx, conn, "/ca.v1.CAService/GetRootCA"); err == nil {
				t.Errorf("%s accepted a new connection from the removed node", m.Name)
			}
			if err := errors.Join(conn.Close(), open[i].Close()); err != nil {
				t.Error(err)
			}
		}
		// The removed node can still leave, and join again as a new node.
		old := w1.ID
		if err := w1.Leave(ctx, true); err != nil {
			t.Errorf("leave: %v", err)
		}
		if left := w1.Runtime.Running(); len(left) != 0 {
			t.Errorf("tasks %v are still running on a node that has left", left)
		}
		if err := w1.Join(ctx, scenario.WorkerJoinRequest(c)); err != nil || w1.ID == old {
			t.Errorf("rejoined with ID %s, want an ID other than %s: %v", w1.ID, old, err)
		}
	})
}

// TestWorkerLeaves checks that a leaving worker's tasks are moved first.
func TestWorkerLeaves(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 3}, func(ctx context.Context, c *cluster.Cluster) {
		runSixReplicas(c)
		w1 := c.Nodes["w1"]
		id, least := w1.ID, 6
		done := make(chan error, 1)
		go func() { done <- w1.Leave(ctx, false) }()
		c.Eventually("the node to be gone", func() bool {
			least = min(least, len(c.Serving("web")))
			_, known := c.State().Node(id)
			return !known
		})
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if least < 6 {
			t.Errorf("only %d tasks served at a time while the node left", least)
		}
		if found := w1.Runtime.Running(); len(found) != 0 {
			t.Errorf("tasks %v are still running on a node that has left", found)
		}
		if _, err := w1.Credentials(); !errdefs.IsNotFound(err) {
			t.Errorf("credentials after leaving: %v, want not found", err)
		}
		c.Crash(w1)
		c.Restart(w1)
		status, err := w1.Local().GetStatus(ctx, &nodepb.GetStatusRequest{})
		if err != nil || status.GetState() != nodepb.GetStatusResponse_STATE_INACTIVE {
			t.Errorf("node status after a restart = %v, %v; want inactive", status, err)
		}
		if err := w1.Join(ctx, scenario.WorkerJoinRequest(c)); err != nil {
			t.Errorf("join again: %v", err)
		}
	})
}

// TestManagersLeave makes the managers leave one by one, from the leader to the last remaining manager.
func TestManagersLeave(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		c.CreateService("web", 1)
		c.Eventually("a task", func() bool { return len(c.Serving("web")) == 1 })
		before := scenario.IDs(c.Serving("web"))
		for left := 2; left > 0; left-- {
			n := c.Leader()
			if err := n.Leave(ctx, false); err != nil {
				t.Fatalf("%s: %v", n.Name, err)
			}
			if got := voters(ctx, t, c); got != left {
				t.Errorf("got %d voters after %s left, want %d", got, n.Name, left)
			}
		}
		last := c.Leader()
		if err := last.Leave(ctx, false); !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), "last manager") {
			t.Errorf("leave on the last manager: %v, want a last-manager error", err)
		}
		scenario.Scale(ctx, t, c, "web", 2)
		c.Eventually("two tasks", func() bool { return len(c.Serving("web")) == 2 })
		if !scenario.ContainsAll(scenario.IDs(c.Serving("web")), before...) {
			t.Error("tasks were restarted")
		}
	})
}

// TestManagerNeededForQuorumCannotLeave checks that while one of three managers is down, neither of the other two may
// leave. After the rejection, the manager keeps its tasks and leadership.
func TestManagerNeededForQuorumCannotLeave(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		leader := c.Leader()
		rest := c.Others(leader)
		rest = slices.DeleteFunc(rest, func(n *cluster.Node) bool { return !strings.HasPrefix(n.Name, "m") })
		c.PowerOff(rest[1])
		time.Sleep(10 * time.Second)
		for _, n := range []*cluster.Node{leader, rest[0]} {
			nodes := controlpb.NewNodeServiceClient(c.Control())
			if _, err := nodes.UpdateNode(ctx, &controlpb.UpdateNodeRequest{Node: n.ID, Spec: &clusterpb.NodeSpec{}}); err != nil {
				t.Fatal(err)
			}
			err := n.Leave(ctx, false)
			if !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), "not a quorum") {
				t.Errorf("leave on %s: %v, want a quorum error", n.Name, err)
			}
			known, _ := c.State().Node(n.ID)
			if got := known.GetSpec().GetAvailability(); got == scenario.Drain {
				t.Errorf("the leave of %s was rejected, but its availability is %s", n.Name, got)
			}
			if c.Leader() != leader {
				t.Errorf("the leave of %s was rejected, but %s lost leadership", n.Name, leader.Name)
			}
		}
	})
}

// TestForcedNewCluster recovers from the permanent loss of two of three managers.
func TestForcedNewCluster(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		c.CreateService("web", 2)
		c.Eventually("two tasks", func() bool { return len(c.Serving("web")) == 2 })
		before := scenario.IDs(c.Serving("web"))
		for _, name := range []string{"m2", "m3"} {
			c.Destroy(c.Nodes[name])
		}
		m1 := c.Nodes["m1"]
		if _, err := scenario.Services(c.On(m1)).ScaleService(ctx, &controlpb.ScaleServiceRequest{Service: "web", Replicas: 2}); !errdefs.IsUnavailable(err) {
			t.Errorf("write without a majority: %v, want unavailable", err)
		}
		if _, err := m1.Local().InitCluster(ctx, &nodepb.InitClusterRequest{ForceNewCluster: true}); err != nil {
			t.Fatal(err)
		}
		scenario.Scale(ctx, t, c, "web", 3)
		c.Eventually("three tasks", func() bool { return len(c.Serving("web")) == 3 })
		if !scenario.ContainsAll(scenario.IDs(c.Serving("web")), before...) {
			t.Error("tasks were restarted")
		}
	})
}

// TestWipedManager checks that a manager that lost its disk is not treated as the former voter at
// its address. Its join fails immediately, with an error that states the remedy.
func TestWipedManager(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3}, func(ctx context.Context, c *cluster.Cluster) {
		c.CreateService("web", 1)
		m2 := c.Nodes["m2"]
		if c.Leader() == m2 {
			c.TransferLeadership(ctx)
		}
		leader, old := c.Leader(), m2.ID
		c.PowerOff(m2)
		m2.Wipe()
		c.Restart(m2)
		join := managerJoinRequest(c)
		join.RemoteAddr = leader.ControlAddr()
		start := time.Now()
		err := m2.Join(ctx, join)
		if !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), "muster node rm --force "+old) || time.Since(start) > 20*time.Second {
			t.Errorf("the join of the wiped manager returned after %s: %v; want a hint to remove the old node within 20s", time.Since(start), err)
		}
		if _, err := controlpb.NewNodeServiceClient(c.Control()).RemoveNode(ctx, &controlpb.RemoveNodeRequest{Node: old, Force: true}); err != nil {
			t.Fatal(err)
		}
		if err := m2.Join(ctx, join); err != nil {
			t.Errorf("join after the old node was removed: %v", err)
		}
		if got := voters(ctx, t, c); got != 3 {
			t.Errorf("got %d voters, want 3", got)
		}
	})
}

// TestInterruptedJoinLeavesNoNode interrupts a join after the leader has added the node, but before its response arrives.
func TestInterruptedJoinLeavesNoNode(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Idle: 1, Faults: true}, func(ctx context.Context, c *cluster.Cluster) {
		c.Leader().Faults.Set(func(c *cluster.Condition) { c.Delay = 50 * time.Millisecond })
		joining, interrupt := context.WithCancel(ctx)
		defer interrupt()
		result := make(chan error, 1)
		go func() { result <- c.Nodes["i1"].Join(joining, scenario.WorkerJoinRequest(c)) }()
		c.Eventually("the node to be added", func() bool { return len(scenario.NodesOf(c)) == 2 })
		interrupt()
		if err := <-result; err == nil {
			t.Fatal("the join has succeeded")
		}
		c.Within(time.Minute, "the node to be removed", func() bool { return len(scenario.NodesOf(c)) == 1 })
	})
}
