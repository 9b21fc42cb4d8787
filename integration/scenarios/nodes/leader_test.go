package nodes

import (
	"context"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func TestServiceSurvivesLosingTheLeader(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 3}, func(ctx context.Context, c *cluster.Cluster) {
		c.CreateService("web", 3)
		c.Eventually("three tasks", func() bool { return len(c.Serving("web")) == 3 })
		before := scenario.IDs(c.Serving("web"))

		old := c.Leader()
		c.Isolate(old)
		_, err := scenario.Services(c.On(old)).ScaleService(ctx, &controlpb.ScaleServiceRequest{Service: "web", Replicas: 1})
		if !errdefs.IsUnavailable(err) {
			t.Errorf("write to the isolated manager: %v, want unavailable", err)
		}
		leader := c.Leader()
		if leader == old {
			t.Fatalf("%s still leads", old.Name)
		}
		scenario.Scale(ctx, t, c, "web", 5)
		c.Eventually("five tasks", func() bool { return len(c.Serving("web")) == 5 })
		if svc, _ := c.StateOn(old).ServiceByName("web"); svc.GetSpec().GetReplicated().GetReplicas() != 3 {
			t.Errorf("the isolated manager has %d replicas in its state, want 3", svc.GetSpec().GetReplicated().GetReplicas())
		}

		c.Heal()
		c.Eventually("the old leader to catch up", func() bool { return c.StateOn(old).Index >= c.StateOn(leader).Index })
		svc, _ := c.StateOn(old).ServiceByName("web")
		if got := svc.GetSpec().GetReplicated().GetReplicas(); got != 5 {
			t.Errorf("the old leader has %d replicas in its state, want 5", got)
		}
		for _, id := range before {
			if !scenario.ContainsAll(scenario.IDs(c.Serving("web")), id) {
				t.Errorf("task %s is no longer running", id)
			}
		}
	})
}

// TestFollowersForwardCommands checks that followers forward commands to the leader.
func TestFollowersForwardCommands(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		c.CreateService("web", 1)
		for i, n := range append(c.Others(c.Leader()), c.Leader()) {
			want := uint32(i + 2)
			if _, err := scenario.Services(c.On(n)).ScaleService(ctx, &controlpb.ScaleServiceRequest{Service: "web", Replicas: want}); err != nil {
				t.Errorf("scale on %s: %v", n.Name, err)
			}
			if got := c.Service("web").GetSpec().GetReplicated().GetReplicas(); got != want {
				t.Errorf("%d replicas after a write through %s, want %d", got, n.Name, want)
			}
		}
	})
}

// TestMajorityLost checks that writes fail and tasks keep running.
func TestMajorityLost(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		c.CreateService("web", 4)
		c.Eventually("four tasks", func() bool { return len(c.Serving("web")) == 4 })
		starts := scenario.ContainerStarts(c)
		leader := c.Leader()
		others := c.Others(leader)
		for _, n := range others {
			c.Crash(n)
		}
		// A write rejected as unavailable may still be applied later, so request the same replica count as
		// the scale call below.
		_, err := scenario.Services(c.On(leader)).ScaleService(ctx, &controlpb.ScaleServiceRequest{Service: "web", Replicas: 5})
		if !errdefs.IsUnavailable(err) {
			t.Errorf("write without a majority: %v, want unavailable", err)
		}
		time.Sleep(10 * time.Minute)
		for _, n := range others {
			c.Restart(n)
		}
		scenario.Scale(ctx, t, c, "web", 5)
		c.Eventually("five tasks", func() bool { return len(c.Serving("web")) == 5 })
		time.Sleep(time.Minute)
		if got := scenario.ContainerStarts(c); got != starts+1 {
			t.Errorf("%d containers were started, want one more than %d", got, starts)
		}
	})
}

// TestForwardedCallIsCanceledOnLeaderChange checks that the forwarding manager cancels the call as
// soon as there is a new leader, so that the client can retry.
func TestForwardedCallIsCanceledOnLeaderChange(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3}, func(ctx context.Context, c *cluster.Cluster) {
		c.CreateService("web", 1)
		leader := c.Leader()
		other := c.Others(leader)[0]
		// Establish the connection, as any earlier call would.
		if _, err := scenario.Services(c.On(other)).ListServices(ctx, &controlpb.ListServicesRequest{}); err != nil {
			t.Fatal(err)
		}
		c.Isolate(leader) // like a power loss, with no notification
		start := time.Now()
		for {
			_, err := scenario.Services(c.On(other)).ScaleService(ctx, &controlpb.ScaleServiceRequest{Service: "web", Replicas: 2})
			if err == nil {
				break
			}
			if !errdefs.IsUnavailable(err) {
				t.Fatal(err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		if took := time.Since(start); took > 4*time.Second {
			t.Errorf("the write took %s, want at most 4s", took)
		}
	})
}
