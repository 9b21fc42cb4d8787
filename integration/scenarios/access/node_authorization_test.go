package access

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/ingress"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// TestCertificateAloneDoesNotAuthorizeNode checks that a certificate alone does not authorize a node.
// The cluster state determines membership and role, on every manager's port and for every method.
func TestCertificateAloneDoesNotAuthorizeNode(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		w1 := c.Nodes["w1"]
		ghost := scenario.Issue(t, c, "ghost", clusterpb.NodeRole_NODE_ROLE_MANAGER)
		former := scenario.Issue(t, c, w1.ID, clusterpb.NodeRole_NODE_ROLE_MANAGER)
		own, err := c.Nodes["m2"].Credentials()
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range c.Managers() {
			for desc, as := range map[string]*mtls.Credentials{"an unknown node": ghost, "a worker that was a manager": former} {
				conn, err := w1.Connect(m, as)
				if err != nil {
					t.Fatal(err)
				}
				scenario.ForEachMethod(func(name string, rule call.Rule) {
					if !rule.Leader || as == former && rule.Callers&call.Worker != 0 {
						return
					}
					if err := scenario.Invoke(ctx, conn, name); !errdefs.IsPermissionDenied(err) {
						t.Errorf("%s by %s on %s: %v", name, desc, m.Name, err)
					}
				})
				if err := conn.Close(); err != nil {
					t.Error(err)
				}
				if w1.DialRaft(ctx, m, as) {
					t.Errorf("%s can open a raft connection to %s", desc, m.Name)
				}
			}
			if !w1.DialRaft(ctx, m, own) {
				t.Errorf("m2 cannot open a raft connection to %s", m.Name)
			}
		}
	})
}

// TestInFlightCallsOfRemovedNodeAreTerminated checks that a removed node's in-flight calls are terminated on
// every manager.
func TestInFlightCallsOfRemovedNodeAreTerminated(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 4, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		c.CreateService("web", 1)
		gone := c.Others(c.Leader())[0]
		own, err := gone.Credentials()
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan struct{})
		stays := c.Others(gone)[:3]
		for _, m := range stays {
			conn, err := gone.Connect(m, own)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			follow, err := scenario.Services(conn).FollowService(ctx, &controlpb.FollowServiceRequest{Service: "web"})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := follow.Recv(); err != nil {
				t.Fatal(err)
			}
			go func() {
				for {
					if _, err := follow.Recv(); err != nil {
						done <- struct{}{}
						return
					}
				}
			}()
		}
		if _, err := controlpb.NewNodeServiceClient(c.Control()).RemoveNode(ctx, &controlpb.RemoveNodeRequest{Node: gone.ID, Force: true}); err != nil {
			t.Fatal(err)
		}
		late := time.After(5 * time.Second)
		for range stays {
			select {
			case <-done:
			case <-late:
				t.Fatal("the stream that follows a service is still open")
			}
		}
	})
}

// TestJoinFromTaskSubnetIsRejected checks that a host inside the task subnet cannot join, because it
// would lose its route to its neighbors. The rejected join leaves no node behind.
func TestJoinFromTaskSubnetIsRejected(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Idle: 2}, func(ctx context.Context, c *cluster.Cluster) {
		in, outside := c.Nodes["i1"], c.Nodes["i2"]
		in.Near(ingress.Nearby{Prefix: netip.MustParsePrefix("10.128.4.0/22"), Device: "eth1", Own: true})
		outside.Near(ingress.Nearby{Prefix: netip.MustParsePrefix("10.0.0.0/8"), Device: "tun0"})
		before := len(scenario.NodesOf(c))
		err := in.Join(ctx, scenario.WorkerJoinRequest(c))
		if !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), "10.128.4.0/22 (eth1) overlaps with the tasks' 10.128.0.0/16") {
			t.Errorf("join with an overlapping subnet: %v, want failed precondition", err)
		}
		if got := len(scenario.NodesOf(c)); got != before {
			t.Errorf("the cluster has %d nodes, want %d as before", got, before)
		}
		if err := outside.Join(ctx, scenario.WorkerJoinRequest(c)); err != nil {
			t.Errorf("join with a wider route: %v", err)
		}
	})
}

// TestRequestIDIsBoundToRequestAndCaller checks that a request ID is bound to its request and caller. A
// different call with the same ID does not get the first call's response.
func TestRequestIDIsBoundToRequestAndCaller(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3}, func(ctx context.Context, c *cluster.Cluster) {
		own, err := c.Nodes["m2"].Credentials()
		if err != nil {
			t.Fatal(err)
		}
		m2, err := c.Nodes["m2"].Connect(c.Nodes["m1"], own)
		if err != nil {
			t.Fatal(err)
		}
		defer m2.Close()
		ctx = call.WithRequestID(ctx, "r1")
		create := &controlpb.CreateServiceRequest{Spec: cluster.Spec("web", 1)}
		first, err := scenario.Services(c.On(c.Nodes["m1"])).CreateService(ctx, create)
		if err != nil {
			t.Fatal(err)
		}
		again, err := scenario.Services(c.On(c.Nodes["m3"])).CreateService(ctx, create)
		if err != nil || again.GetService().GetId() != first.GetService().GetId() {
			t.Errorf("retry on another manager = %v, %v; want the same service", again, err)
		}
		_, scaled := scenario.Services(c.Control()).ScaleService(ctx, &controlpb.ScaleServiceRequest{Service: "web", Replicas: 3})
		_, removed := controlpb.NewNodeServiceClient(c.Control()).RemoveNode(ctx, &controlpb.RemoveNodeRequest{Node: "m3", Force: true})
		_, rotated := controlpb.NewClusterServiceClient(c.Control()).RotateJoinToken(ctx, &controlpb.RotateJoinTokenRequest{Role: clusterpb.NodeRole_NODE_ROLE_WORKER})
		_, byAnother := scenario.Services(m2).CreateService(ctx, create)
		_, other := scenario.Services(c.Control()).CreateService(ctx, &controlpb.CreateServiceRequest{Spec: cluster.Spec("db", 1)})
		for name, err := range map[string]error{"scale": scaled, "create of another": other, "node rm": removed, "join-token --rotate": rotated, "create by another": byAnother} {
			if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), `request id "r1" was used already`) {
				t.Errorf("%s: %v", name, err)
			}
		}
		if got := c.Service("web").GetSpec().GetReplicated().GetReplicas(); got != 1 || len(scenario.NodesOf(c)) != 3 {
			t.Errorf("%d replicas, %d nodes", got, len(scenario.NodesOf(c)))
		}
	})
}

// TestWorkerRejectsRemovedNode checks that a worker rejects a removed node regardless of its certificate,
// even after a restart with no manager reachable.
func TestWorkerRejectsRemovedNode(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 3}, func(ctx context.Context, c *cluster.Cluster) {
		m1, w1, w2, w3 := c.Nodes["m1"], c.Nodes["w1"], c.Nodes["w2"], c.Nodes["w3"]
		fetch := func(by *cluster.Node, as *mtls.Credentials) error {
			conn, err := by.Connect(w1, as)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			return scenario.CallMethod(ctx, conn, "/node.v1.PeerService/FetchBlob", &nodepb.FetchBlobRequest{Digest: "sha256:none"})
		}
		member, err := w3.Credentials()
		if err != nil {
			t.Fatal(err)
		}
		gone, err := w2.Credentials()
		if err != nil {
			t.Fatal(err)
		}
		if err := fetch(w2, gone); !errdefs.IsNotFound(err) {
			t.Errorf("fetch by a cluster member: %v, want not found", err)
		}
		if _, err := controlpb.NewNodeServiceClient(c.Control()).RemoveNode(ctx, &controlpb.RemoveNodeRequest{Node: w2.ID, Force: true}); err != nil {
			t.Fatal(err)
		}
		c.Eventually("the removed node to be rejected", func() bool { return errdefs.IsPermissionDenied(fetch(w2, gone)) })
		c.Crash(m1)
		c.Crash(w1)
		c.Restart(w1)
		c.Eventually("w1 to respond", func() bool { return errdefs.IsNotFound(fetch(w3, member)) })
		if err := fetch(w2, gone); !errdefs.IsPermissionDenied(err) {
			t.Errorf("after a restart: %v", err)
		}
		c.Restart(m1)
	})
}
