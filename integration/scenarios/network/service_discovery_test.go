package network

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
)

// TestCallsByNameDuringAnUpdate updates, scales and moves the service db. Meanwhile, the tasks of the service app call
// db by name continuously, on every node. Every resolved task must be running, and no table may route to a task that
// was signaled to stop, despite slow kernels and resolvers.
func TestCallsByNameDuringAnUpdate(t *testing.T) {
	for name, mode := range map[string]clusterpb.ServiceSpec_EndpointMode{
		"VIP":             clusterpb.ServiceSpec_ENDPOINT_MODE_VIP,
		"DNS round robin": clusterpb.ServiceSpec_ENDPOINT_MODE_DNSRR,
	} {
		t.Run(name, func(t *testing.T) {
			cluster.Run(t, cluster.Config{Managers: 1, Workers: 3}, func(ctx context.Context, c *cluster.Cluster) {
				_, err := controlpb.NewNetworkServiceClient(c.Control()).CreateNetwork(ctx, &controlpb.CreateNetworkRequest{Spec: &clusterpb.NetworkSpec{Name: "back"}})
				if err != nil {
					t.Fatal(err)
				}
				c.Script("v1", scenario.SlowImage())
				c.Script("v2", scenario.SlowImage())
				inBack := func(s *clusterpb.ServiceSpec) {
					s.EndpointMode, s.Task.Networks = mode, []*clusterpb.AttachmentSpec{{Network: "back"}}
				}
				c.CreateService("db", 3, inBack)
				c.CreateService("app", 6, inBack)
				c.Eventually("both services to serve", func() bool { return len(c.Serving("db")) == 3 && len(c.Serving("app")) == 6 })
				time.Sleep(10 * time.Second)
				delay := 20 * time.Millisecond
				for _, n := range c.Nodes {
					n.Kernel.SetDelay(delay)
					n.Names.SetDelay(2 * delay)
					delay = delay * 5 / 2
				}
				signals := scenario.WatchSignals(c)

				c.UpdateService("db", func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Image = "v2" })
				callAll(t, c, "db", func() bool { return c.Service("db").GetUpdate().GetState() == scenario.Completed })
				scenario.Scale(ctx, t, c, "db", 2)
				scenario.SetAvailability(ctx, t, c, "w1", clusterpb.NodeSpec_AVAILABILITY_DRAIN)
				until := time.Now().Add(time.Minute)
				callAll(t, c, "db", func() bool { return time.Now().After(until) })

				signals.Mu.Lock()
				defer signals.Mu.Unlock()
				if signals.Count < 4 {
					t.Errorf("%d tasks were stopped, want at least 4", signals.Count)
				}
				for _, e := range signals.Early {
					t.Error(e)
				}
			})
		})
	}
}

// callAll calls a service repeatedly from each task of app, until the "over" callback returns true.
func callAll(t *testing.T, c *cluster.Cluster, service string, over func() bool) {
	t.Helper()
	calls := 0
	for ; !over(); time.Sleep(20 * time.Millisecond) {
		owners := make(map[netip.Addr]*clusterpb.Task)
		for _, to := range c.Tasks(service) {
			for _, a := range network.Addresses(to.GetAttachments()) {
				owners[netip.MustParseAddr(a)] = to
			}
		}
		for _, from := range c.Serving("app") {
			calls++
			if err := callOne(c, from, service, owners); err != nil {
				t.Fatalf("call %d, by %s: %v", calls, cluster.Line(from), err)
			}
		}
	}
	if calls < 100 {
		t.Errorf("only %d calls", calls)
	}
}

func callOne(c *cluster.Cluster, from *clusterpb.Task, service string, owners map[netip.Addr]*clusterpb.Task) error {
	n := nodeOf(c, from)
	found := n.Names.Ask(from.GetId(), service)
	if len(found) == 0 {
		return fmt.Errorf("%s does not resolve", service)
	}
	for _, addr := range found {
		behind := n.Kernel.Behind(addr)
		if len(behind) == 0 {
			return fmt.Errorf("%s has no backends", addr)
		}
		for _, a := range behind {
			to := owners[a]
			if to == nil || !slices.Contains(nodeOf(c, to).Runtime.Running(), to.GetId()) {
				return fmt.Errorf("%s routes to %s, which has no running task: %v", addr, a, to)
			}
		}
	}
	return nil
}

func nodeOf(c *cluster.Cluster, t *clusterpb.Task) *cluster.Node {
	for _, n := range c.Nodes {
		if n.ID == t.GetNodeId() {
			return n
		}
	}
	return nil
}
