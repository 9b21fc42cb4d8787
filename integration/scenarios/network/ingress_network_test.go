package network

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"testing"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
)

// TestPublishedPortsUseRecreatedIngressNetwork recreates the ingress network while services run. Every node
// routes through the new network, across a leader change and daemon restarts. A task with an
// address in the old network keeps it until the task is replaced.
func TestPublishedPortsUseRecreatedIngressNetwork(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		old, next := netip.MustParsePrefix("10.128.0.0/16"), netip.MustParsePrefix("10.11.0.0/16")
		publish := func(ports ...*clusterpb.Port) func(*clusterpb.ServiceSpec) {
			return func(s *clusterpb.ServiceSpec) { s.Ports = ports }
		}
		http := &clusterpb.Port{Target: 80, Published: 8080, Protocol: clusterpb.Port_PROTOCOL_TCP, Mode: clusterpb.Port_MODE_INGRESS}
		c.CreateService("web", 3, publish(http))
		c.CreateService("plain", 2)
		c.Eventually("both services to serve", func() bool { return len(c.Serving("web")) == 3 && len(c.Serving("plain")) == 2 })
		// responded reports whether every node routes the port to all tasks of web, in the given subnet.
		responded := func(in netip.Prefix) bool {
			for _, n := range c.Nodes {
				for _, task := range c.Serving("web") {
					if a := netip.MustParseAddr(network.Answering(task.GetAttachments())[0]); !in.Contains(a) || !n.Kernel.LeadsTo(a) {
						return false
					}
				}
			}
			return len(c.Serving("web")) == 3
		}
		c.Eventually("every node to respond", func() bool { return responded(old) })

		c.UpdateService("web", publish())
		c.Eventually("the update that unpublishes the ports to complete", func() bool { return c.Service("web").GetUpdate().GetState() == scenario.Completed })
		networks := controlpb.NewNetworkServiceClient(c.Control())
		if _, err := networks.RemoveNetwork(ctx, &controlpb.RemoveNetworkRequest{Network: "ingress"}); err != nil {
			t.Fatal(err)
		}
		c.Restart(c.Leader())
		if _, err := networks.CreateNetwork(ctx, &controlpb.CreateNetworkRequest{Spec: &clusterpb.NetworkSpec{
			Name: "mesh", Ingress: true, Subnets: []*clusterpb.SubnetSpec{{Subnet: next.String()}},
		}}); err != nil {
			t.Fatal(err)
		}
		kept := c.Serving("plain")
		c.UpdateService("web", publish(http))
		c.Eventually("every node to respond through the new network", func() bool { return responded(next) })
		for _, n := range c.Nodes {
			if !n.Kernel.IsOfTasks(old.Addr()) {
				t.Errorf("%s dropped the old subnet while tasks still use it", n.Name)
			}
			c.Restart(n)
		}
		c.Eventually("every node to respond again", func() bool { return responded(next) })
		if !slices.EqualFunc(kept, c.Serving("plain"), func(a, b *clusterpb.Task) bool { return a.GetId() == b.GetId() }) {
			t.Error("tasks without published ports were replaced")
		}

		c.UpdateService("plain", func(s *clusterpb.ServiceSpec) { pod.Main(s.GetTask()).Image = "v2" })
		c.Eventually("every node to drop the old subnet", func() bool {
			return !slices.ContainsFunc(slices.Collect(maps.Values(c.Nodes)), func(n *cluster.Node) bool { return n.Kernel.IsOfTasks(old.Addr()) })
		})
	})
}
