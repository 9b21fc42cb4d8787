package access

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/rootca"
)

func identityOf(c *cluster.Cluster, n *cluster.Node) *mtls.Credentials {
	c.T().Helper()
	own, err := n.Credentials()
	if err != nil {
		c.T().Fatal(err)
	}
	return own
}

// verifyByName performs a handshake as an ordinary TLS client, with no muster-specific
// verification.
func verifyByName(ctx context.Context, n *cluster.Node, name string, rootPEM []byte) error {
	conn, err := n.Dial(ctx, n)
	if err != nil {
		return err
	}
	defer conn.Close()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(rootPEM)
	return tls.Client(conn, &tls.Config{RootCAs: roots, ServerName: name, NextProtos: []string{"h2"}}).HandshakeContext(ctx)
}

// TestRootRotationOfTwentyNodes checks that a rotation drops no session and fails no node
// heartbeat, raft heartbeat or user request.
func TestRootRotationOfTwentyNodes(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 17, KeepLogs: true}, func(ctx context.Context, c *cluster.Cluster) {
		c.CreateService("web", 1)
		leader, before := c.Leader(), c.State()
		follower := c.Others(leader)[0]
		stream, err := scenario.Services(c.On(follower)).FollowService(ctx, &controlpb.FollowServiceRequest{Service: "web"})
		if err == nil {
			_, err = stream.Recv()
		}
		if err != nil {
			c.T().Fatal(err)
		}
		for _, n := range c.Nodes {
			n.Log.Take()
		}

		root := scenario.SwarmOn(ctx, c, follower, "ca", "--rotate").Out
		time.Sleep(4 * time.Second) // outlasts a lease and the old raft connections

		if root == string(before.Cluster().GetRootCa()) || c.Leader() != leader {
			t.Error("the root CA did not change, or the leader did")
		}
		if _, err := scenario.Services(c.On(follower)).ScaleService(ctx, &controlpb.ScaleServiceRequest{Service: "web", Replicas: 2}); err != nil {
			c.T().Fatal(err)
		}
		for seen := uint64(0); seen < c.Service("web").GetVersion(); {
			event, err := stream.Recv()
			if err != nil {
				c.T().Fatalf("a stream opened before the rotation failed: %v", err)
			}
			seen = event.GetService().GetVersion()
		}
		if out := follower.Muster(ctx, "service", "logs", "web"); !strings.Contains(out.Out, "hello from") {
			t.Errorf("service logs failed with a session opened before the rotation: %+v", out)
		}
		for _, n := range c.Nodes {
			if string(identityOf(c, n).RootPEM) != root {
				t.Errorf("%s does not trust exactly the new root", n.Name)
			}
			was, _ := before.Node(n.ID)
			if is, _ := c.State().Node(n.ID); !is.GetStatus().GetSince().AsTime().Equal(was.GetStatus().GetSince().AsTime()) {
				t.Errorf("the status of %s changed: %v", n.Name, is.GetStatus())
			}
			for _, line := range n.Log.Take() {
				if !strings.Contains(line, "level=INFO") || strings.Contains(line, "connected to the cluster") || strings.Contains(line, "failed") {
					t.Errorf("%s: %s", n.Name, line)
				}
			}
		}
	})
}

// TestRootRotationUnderFaults checks that a rotation waits for nodes that are down. It continues
// after a join, a second rotation and the loss of the leader.
func TestRootRotationUnderFaults(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 2, Idle: 2}, func(ctx context.Context, c *cluster.Cluster) {
		leader, w1, w2, i1, i2 := c.Leader(), c.Nodes["w1"], c.Nodes["w2"], c.Nodes["i1"], c.Nodes["i2"]
		m := c.Others(leader)[0]
		first := c.State().Cluster().GetRootCa()
		c.PowerOff(w1)
		c.PowerOff(w2)
		scenario.SwarmOn(ctx, c, m, "ca", "--rotate", "--detach")
		if err := i1.Join(ctx, scenario.WorkerJoinRequest(c)); err != nil {
			c.T().Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if out := scenario.SwarmOn(ctx, c, m, "ca"); out.Out != string(first) || !strings.Contains(out.Err, "4/6 nodes; nodes that are down: w1, w2") {
			t.Errorf("while nodes are down: %+v", out)
		}

		abandoned := identityOf(c, leader)
		c.Crash(i1) // i1 has a certificate from the root that is about to be abandoned
		scenario.SwarmOn(ctx, c, m, "ca", "--rotate", "--detach")
		c.Crash(leader)
		c.Leader()
		last := rootca.Signing(c.State().Cluster())
		for _, n := range []*cluster.Node{w1, i1, leader} {
			c.Restart(n)
		}
		if out := m.Muster(ctx, "node", "rm", "w2"); out.Status != 0 {
			c.T().Fatal(out)
		}
		for _, n := range append(c.Managers(), w1, i1) {
			c.Eventually(n.Name+" to trust only the latest root", func() bool { return bytes.Equal(identityOf(c, n).RootPEM, last) })
		}
		if i2.DialRaft(ctx, m, abandoned) {
			t.Error("the abandoned root is still accepted")
		}
		if err := i2.Join(ctx, scenario.WorkerJoinRequest(c)); !errdefs.IsPermissionDenied(err) || !strings.Contains(err.Error(), "rotated") {
			t.Errorf("join with the old token: %v, want permission denied", err)
		}
		if err := i2.Join(ctx, &nodepb.JoinClusterRequest{Token: strings.TrimSpace(scenario.SwarmOn(ctx, c, m, "join-token", "-q", "worker").Out)}); err != nil {
			t.Errorf("join with the new token: %v", err)
		}
	})
}

// TestTLSSANs checks that ordinary clients can verify managers by the configured SANs, even with a
// root that has been rotated twice.
func TestTLSSANs(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		m1, first := c.Nodes["m1"], c.State().Cluster().GetRootCa()
		scenario.SwarmOn(ctx, c, m1, "update", "--tls-san", "Cluster.example.com", "--tls-san", "2001:db8:0::1")
		c.Eventually("the manager's certificate to include the name", func() bool { return verifyByName(ctx, m1, "cluster.example.com", first) == nil })
		scenario.SwarmOn(ctx, c, m1, "ca", "--rotate")
		scenario.SwarmOn(ctx, c, m1, "ca", "--rotate")
		if err := verifyByName(ctx, m1, "2001:db8::1", first); err != nil {
			t.Error(err)
		}
		if verifyByName(ctx, c.Nodes["w1"], "cluster.example.com", first) == nil {
			t.Error("a worker's certificate is valid for the managers' DNS name")
		}
		scenario.SwarmOn(ctx, c, m1, "update", "--tls-san", "")
		c.Eventually("the name to be removed from the certificate", func() bool { return verifyByName(ctx, m1, "cluster.example.com", first) != nil })
	})
}

// TestRejoinAfterAYear powers a cluster off during a rotation. A year later each worker rejoins
// with a token and keeps its identity, unless it was removed.
func TestRejoinAfterAYear(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		m1, w1, w2 := c.Nodes["m1"], c.Nodes["w1"], c.Nodes["w2"]
		c.PowerOff(w1)
		c.PowerOff(w2)
		scenario.SwarmOn(ctx, c, m1, "ca", "--rotate", "--detach")
		c.PowerOff(m1)
		time.Sleep(366 * 24 * time.Hour)
		for _, n := range c.Nodes {
			c.Restart(n)
		}
		if out := m1.Muster(ctx, "node", "rm", "--force", "w2"); out.Status != 0 {
			c.T().Fatal(out)
		}
		if err := w2.Join(ctx, scenario.WorkerJoinRequest(c)); !errdefs.IsPermissionDenied(err) || !strings.Contains(err.Error(), "no longer part") {
			t.Errorf("join of the removed node: %v, want permission denied", err)
		}
		id := w1.ID
		if err := w1.Join(ctx, scenario.WorkerJoinRequest(c)); err != nil || w1.ID != id {
			c.T().Fatalf("%s rejoined as %s, want the same ID: %v", id, w1.ID, err)
		}
		c.Within(10*time.Second, "the rotation to finish", func() bool { return c.State().Cluster().GetRootRotation() == nil })
	})
}
