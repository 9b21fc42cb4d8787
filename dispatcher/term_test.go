package dispatcher_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/dispatcher"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
)

// slowStore delays subscriptions and proposals.
type slowStore struct {
	*raftstore.Store
	subscribe, propose time.Duration
}

func (s slowStore) Subscribe() *raftstore.Subscription {
	time.Sleep(s.subscribe)
	return s.Store.Subscribe()
}

func (s slowStore) Propose(ctx context.Context, changes ...*raftpb.Change) error {
	time.Sleep(s.propose)
	return s.Store.Propose(ctx, changes...)
}

// setLeaderWith makes a third manager with that configuration the leader.
func (c *cluster) setLeaderWith(cfg dispatcher.Config) {
	cfg.Leader, cfg.Log = func() string { return "" }, slog.New(slog.DiscardHandler)
	srv := dispatcher.New(cfg)
	c.servers["m3"] = srv
	c.runInBackground(func(ctx context.Context) error {
		return c.network.Serve(ctx, "m3", func(s *grpc.Server) { dispatchpb.RegisterDispatcherServiceServer(s, srv) })
	})
	c.depose()
	c.setLeader("m3")
}

// TestTermEndsBeforeItsFirstPlan deposes the leader while sessions are connecting.
func TestTermEndsBeforeItsFirstPlan(t *testing.T) {
	run(t, func(c *cluster) {
		var wires []*rawSession
		c.setLeaderWith(dispatcher.Config{Store: slowStore{Store: c.store, subscribe: time.Second}})
		for i := range 20 {
			id := fmt.Sprint("n", i)
			c.propose(addNode(id))
			w := c.openSession(id, "m3")
			w.register(id)
			wires = append(wires, w)
		}
		time.Sleep(100 * time.Millisecond)
		c.depose()
		for _, w := range wires {
			if _, err := w.until(func(m *dispatchpb.SessionResponse) bool { return m.GetRedirect() != nil }); err != nil {
				t.Errorf("the session ended without a redirect: %v", err)
			}
		}
	})
}

// TestNodeDiesWhileItRegisters checks that a node that dies during registration still gets a lease, because the
// registration is committed anyway.
func TestNodeDiesWhileItRegisters(t *testing.T) {
	run(t, func(c *cluster) {
		c.propose(addNode("n1"))
		c.setLeaderWith(dispatcher.Config{Store: slowStore{Store: c.store, propose: 100 * time.Millisecond}})
		c.openSession("n1", "m3").register("n1")
		time.Sleep(50 * time.Millisecond)
		c.network.Break("n1")
		c.until("the registration", func() bool { return c.state("n1") == clusterpb.NodeStatus_STATE_READY })
		c.until("n1 to be down", c.down("n1"))
	})
}

// TestLeaderNeverDeclaresItsOwnNodeDown checks that the leader's node is marked unwell instead of down if its worker
// stays silent.
func TestLeaderNeverDeclaresItsOwnNodeDown(t *testing.T) {
	run(t, func(c *cluster) {
		c.propose(addNode("n1"))
		c.setLeaderWith(dispatcher.Config{Store: c.store, Self: "n1"})
		c.openSession("n1", "m3").register("n1")
		time.Sleep(time.Second)
		c.network.Break("n1")
		time.Sleep(time.Second)
		c.servers["m3"].Suspect("n1")
		time.Sleep(20 * time.Second)
		if s := c.state("n1"); s != clusterpb.NodeStatus_STATE_READY {
			t.Errorf("after 20 s the node is %v", s)
		}
		time.Sleep(10 * time.Minute)
		if s := c.state("n1"); s != clusterpb.NodeStatus_STATE_UNWELL {
			t.Errorf("after 10 min the node is %v", s)
		}
		c.openSession("n1", "m3").register("n1")
		c.until("n1 to be ready", func() bool { return c.state("n1") == clusterpb.NodeStatus_STATE_READY })
	})
}

// TestSilentNodeAfterAnElection checks that a silent node is down after 6 s, or after 30 s if it
// could not have announced a stop.
func TestSilentNodeAfterAnElection(t *testing.T) {
	for leaderless, want := range map[time.Duration]time.Duration{time.Second: 6 * time.Second, 4 * time.Second: 30 * time.Second} {
		t.Run(leaderless.String(), func(t *testing.T) {
			run(t, func(c *cluster) {
				c.propose(addNode("n1"), at("n1", "one", "192.0.2.1", clusterpb.NodeStatus_STATE_READY))
				c.setLeaderWith(dispatcher.Config{Store: c.store, LastLeader: func() time.Time { return time.Now().Add(-leaderless) }})
				took := c.until("n1 to get no tasks", func() bool { return c.state("n1") != clusterpb.NodeStatus_STATE_READY })
				if took.Round(time.Second) != 6*time.Second {
					t.Errorf("ready for %v, want 6 s", took)
				}
				c.depose()
				c.setLeader("m2")
				if took += c.until("n1 to be down", c.down("n1")); took.Round(time.Second) != want {
					t.Errorf("down after %v, want %v", took, want)
				}
			})
		})
	}
}

// TestLeaderReusesDeadNodeAddress checks that the leader's own worker is rejected until the dead node is down, and that
// the worker's silence meanwhile does not count as a stall of the leader.
func TestLeaderReusesDeadNodeAddress(t *testing.T) {
	run(t, func(c *cluster) {
		c.propose(addNode("n1"), addNode("n2"), at("n2", "two", "192.0.2.2", clusterpb.NodeStatus_STATE_READY))
		c.setLeaderWith(dispatcher.Config{Store: c.store, Self: "n1"})
		w := c.openSession("n1", "m3")
		w.send(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Register{Register: &dispatchpb.Register{
			Description: &clusterpb.NodeDescription{Hostname: "n1", DataAddr: "192.0.2.2"},
		}}})
		if err := w.ended(); !errdefs.IsFailedPrecondition(err) {
			t.Fatalf("the session ended with %v", err)
		}
		if took := c.until("n2 to be down", c.down("n2")); took > 7*time.Second {
			t.Errorf("down after %v, want two leases", took)
		}
	})
}

// TestLeaderWorkerReconnectsDuringUnwellWrite reconnects the worker while the state still lists
// it as ready.
func TestLeaderWorkerReconnectsDuringUnwellWrite(t *testing.T) {
	run(t, func(c *cluster) {
		c.propose(addNode("n1"))
		c.setLeaderWith(dispatcher.Config{Store: slowStore{Store: c.store, propose: 2 * time.Second}, Self: "n1"})
		c.openSession("n1", "m3").register("n1")
		c.until("a session", func() bool { return c.servers["m3"].Connected("n1") })
		c.until("its lease to expire", func() bool { return !c.servers["m3"].Connected("n1") })
		c.openSession("n1", "m3").register("n1")
		time.Sleep(10 * time.Second)
		if s := c.state("n1"); s != clusterpb.NodeStatus_STATE_READY {
			t.Errorf("the node is %v", s)
		}
	})
}
