package integration_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// shopStack returns a request that deploys two services with a network and a secret. Each release has
// a different image, network and secret content, and the services swap ports.
func shopStack(release uint32) *controlpb.ApplyRequest {
	net := fmt.Sprint("shop_net", release)
	set := &clusterpb.ObjectSet{
		Networks: []*clusterpb.NetworkSpec{{Name: net}},
		Files:    []*clusterpb.DeclaredFile{{Spec: &clusterpb.FileSpec{Kind: file.Secret, Name: "shop_key"}, Content: fmt.Append(nil, release)}},
	}
	for i := range uint32(2) {
		s := cluster.Spec(fmt.Sprint("shop_", i), 1, withPublishedPort(9000+(release+i)%2), inNetworks(net))
		s.Update = &clusterpb.UpdateConfig{Monitor: seconds(0), FailureAction: clusterpb.UpdateConfig_FAILURE_ACTION_CONTINUE}
		c := pod.Main(s.GetTask())
		c.Image, c.Files = fmt.Sprint("v", release), []*clusterpb.FileReference{{Kind: file.Secret, Name: "shop_key"}}
		set.Services = append(set.Services, &clusterpb.DeclaredService{Spec: s})
	}
	return &controlpb.ApplyRequest{Stack: "shop", Objects: set, Prune: true}
}

// shopResources counts the stack's networks and secrets, plus the stack object itself.
func shopResources(s *state.State) (n int) {
	for net := range s.Networks() {
		if stack.Of(net.GetSpec()) == "shop" {
			n++
		}
	}
	return n + len(slices.Collect(s.Files(file.Secret))) + len(slices.Collect(state.Stacks(s)))
}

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
				resp, err = to.Apply(ctx, shopStack(release))
				return err
			})
			if p := resp.GetPlan(); p.GetUnchanged() || p.GetRevision() != uint64(release) || len(record(c.State()).GetRevisions()) != int(release) {
				t.Fatalf("release %d returned an unexpected plan: %v", release, p)
			}
			c.Eventually("the release to serve and the old network to be removed", func() bool {
				tasks := slices.Concat(c.Serving("shop_0"), c.Serving("shop_1"))
				outdated := func(t *clusterpb.Task) bool { return t.GetFiles()[0].GetRevision() != uint64(release) }
				return len(tasks) == 2 && !slices.ContainsFunc(tasks, outdated) && shopResources(c.State()) == 3
			})
		}
		withCrash(func(ctx context.Context, to controlpb.StackServiceClient) error {
			_, err := to.RemoveStack(ctx, &controlpb.RemoveStackRequest{Stack: "shop"})
			return err
		})
		c.Eventually("the stack to be gone", func() bool { return shopResources(c.State()) == 0 })
	})
}

// stackModel is the part of TestSeededModel that deploys and removes a stack. The stack runs alongside the model's
// other services.
type stackModel struct{ *model }

// step deploys a random release, or removes the stack.
func (m stackModel) step() string {
	stacks, release := controlpb.NewStackServiceClient(m.Control()), uint32(m.r.IntN(4))
	if release == 0 {
		_, err := stacks.RemoveStack(m.ctx, &controlpb.RemoveStackRequest{Stack: "shop"})
		m.accept("remove the stack", err, errdefs.IsNotFound)
		maps.DeleteFunc(m.services, func(name string, _ want) bool { return strings.HasPrefix(name, "shop_") })
		return "remove the stack"
	}
	r, desc := shopStack(release), fmt.Sprint("deploy release ", release)
	_, err := stacks.Apply(m.ctx, r)
	m.accept(desc, err)
	for _, declared := range r.GetObjects().GetServices() {
		s := declared.GetSpec()
		m.services[s.GetName()] = want{
			replicas: 1, image: pod.Main(s.GetTask()).GetImage(), port: s.GetPorts()[0].GetPublished(), networks: s.GetTask().GetNetworks()[0].GetNetwork(),
		}
	}
	return desc
}

// checkNoRemovedObjects checks that a converged cluster contains no pruned or removed objects.
func (m stackModel) checkNoRemovedObjects() {
	_, deployed := m.services["shop_0"]
	if n := shopResources(m.State()); deployed && n != 3 || !deployed && n != 0 {
		m.t.Errorf("the stack has %d networks, secrets and records; deployed: %t", n, deployed)
	}
}
