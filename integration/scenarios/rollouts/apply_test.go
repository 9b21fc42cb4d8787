package rollouts

import (
	"context"
	"slices"
	"testing"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/raftstore/state"
)

// TestStackSurvivesLosingTheLeader: the leader dies as it commits a deploy, then a removal.
func TestStackSurvivesLosingTheLeader(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		stacks := controlpb.NewStackServiceClient(c.Control())
		record := func(s *state.State) *clusterpb.Stack {
			r, _ := state.Stack(s, "shop")
			return r
		}
		withCrash := func(write func(context.Context, controlpb.StackServiceClient) error) {
			t.Helper()
			leader, before, ctx := c.Leader(), record(c.State()).GetVersion(), call.WithRequestID(ctx, id.New())
			first := make(chan error)
			go func() { first <- write(ctx, controlpb.NewStackServiceClient(c.On(leader))) }()
			cluster.CrashWhen(leader, func(s *state.State) bool { return record(s).GetVersion() != before })
			t.Logf("the first attempt returned %v", <-first) // the client may retry whether or not the response was sent
			if err := write(ctx, stacks); err != nil {
				t.Fatal(err)
			}
			c.Restart(leader)
		}
		for release := uint32(1); release <= 2; release++ {
			var resp *controlpb.ApplyResponse
			withCrash(func(ctx context.Context, to controlpb.StackServiceClient) (err error) {
				resp, err = to.Apply(ctx, scenario.ShopStack(release))
				return err
			})
			if p := resp.GetPlan(); p.GetUnchanged() || p.GetRevision() != uint64(release) || len(record(c.State()).GetRevisions()) != int(release) {
				t.Fatalf("release %d returned an unexpected plan: %v", release, p)
			}
			c.Eventually("the release to serve and the old network to be removed", func() bool {
				tasks := slices.Concat(c.Serving("shop_0"), c.Serving("shop_1"))
				outdated := func(t *clusterpb.Task) bool { return t.GetFiles()[0].GetRevision() != uint64(release) }
				return len(tasks) == 2 && !slices.ContainsFunc(tasks, outdated) && scenario.ShopResources(c.State()) == 3
			})
		}
		withCrash(func(ctx context.Context, to controlpb.StackServiceClient) error {
			_, err := to.RemoveStack(ctx, &controlpb.RemoveStackRequest{Stack: "shop"})
			return err
		})
		c.Eventually("the stack to be gone", func() bool { return scenario.ShopResources(c.State()) == 0 })
	})
}
