package network

import (
	"context"
	"net/netip"
	"slices"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/id"
)

func createAttachable(ctx context.Context, t *testing.T, c *cluster.Cluster, name string, attachable bool) {
	t.Helper()
	spec := &clusterpb.NetworkSpec{Name: name, Attachable: attachable}
	if _, err := controlpb.NewNetworkServiceClient(c.Control()).CreateNetwork(ctx, &controlpb.CreateNetworkRequest{Spec: spec}); err != nil {
		t.Fatal(err)
	}
}

func newEndpoint(network string, names ...string) *clusterpb.NodeEndpoint {
	return &clusterpb.NodeEndpoint{Id: id.NewStandalone(), ContainerId: id.NewStandalone(), NetworkId: network, Names: names}
}

func putEndpoint(ctx context.Context, n *cluster.Node, e *clusterpb.NodeEndpoint) (addr netip.Addr, err error) {
	err = cluster.AskEndpoints(ctx, n, func(ctx context.Context, c dispatchpb.EndpointServiceClient) error {
		r, err := c.PutEndpoint(ctx, &dispatchpb.PutEndpointRequest{Endpoint: e})
		if err == nil {
			addr = netip.MustParseAddr(r.GetAddresses()[0])
		}
		return err
	})
	return addr, err
}

// TestEndpointsOfStandaloneContainers follows an endpoint through a leader change to the removal of its node.
func TestEndpointsOfStandaloneContainers(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		w1, w2 := c.Nodes["w1"], c.Nodes["w2"]
		createAttachable(ctx, t, c, "ov", true)
		c.CreateService("web", 2, func(s *clusterpb.ServiceSpec) { s.Task.Networks = []*clusterpb.AttachmentSpec{{Network: "ov"}} })
		c.Eventually("web runs", func() bool { return len(c.Serving("web")) == 2 })
		tasks := c.Serving("web")
		client := tasks[slices.IndexFunc(tasks, func(t *clusterpb.Task) bool { return t.GetNodeId() == w2.ID })].GetId()
		e := newEndpoint("ov", "app", "web", "tasks.web")
		addr, err := putEndpoint(ctx, w1, e)
		if err != nil {
			t.Fatal(err)
		}
		resolves := func(name string) bool { return slices.Contains(w2.Names.Ask(client, name), addr) }
		c.Eventually("the container is reachable", func() bool {
			return resolves("app") && resolves("app.ov") && w1.Kernel.IsOfTasks(addr) && w2.Kernel.IsOfTasks(addr)
		})
		if resolves("web") || resolves("tasks.web") {
			t.Error("an alias of the container shadows the service")
		}
		if err := cluster.AskEndpoints(ctx, w2, func(ctx context.Context, c dispatchpb.EndpointServiceClient) error {
			_, err := c.DeleteEndpoint(ctx, &dispatchpb.DeleteEndpointRequest{Id: e.GetId()})
			return err
		}); err != nil {
			t.Fatal(err)
		}
		c.Crash(c.Leader())
		c.Leader()
		e.Names = []string{"renamed"}
		if again, err := putEndpoint(ctx, w1, e); err != nil || again != addr {
			t.Fatalf("after another node's release and a rename: %s, %v; want %s", again, err, addr)
		}
		c.Eventually("the name changes", func() bool { return resolves("renamed") && !resolves("app") })
		if err := w1.Leave(ctx, false); err != nil {
			t.Fatal(err)
		}
		c.Eventually("the address is free", func() bool { return !resolves("renamed") && !c.State().AddressUsed(addr.String()) })
	})
}

func TestEndpointsAreRefused(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Idle: 1}, func(ctx context.Context, c *cluster.Cluster) {
		m1, w1 := c.Nodes["m1"], c.Nodes["w1"]
		createAttachable(ctx, t, c, "ov", true)
		createAttachable(ctx, t, c, "closed", false)
		expectRejected := func(desc string, n *cluster.Node, e *clusterpb.NodeEndpoint, is func(error) bool) {
			t.Helper()
			if _, err := putEndpoint(ctx, n, e); !is(err) {
				t.Errorf("%s: %v", desc, err)
			}
		}
		expectRejected("not attachable", w1, newEndpoint("closed", "app"), errdefs.IsPermissionDenied)
		expectRejected("ingress", m1, newEndpoint("ingress", "app"), errdefs.IsPermissionDenied)
		expectRejected("unknown network", w1, newEndpoint("missing", "app"), errdefs.IsNotFound)
		expectRejected("no name", w1, newEndpoint("ov"), errdefs.IsInvalidArgument)
		expectRejected("too many names", w1, newEndpoint("ov", slices.Repeat([]string{"a"}, 65)...), errdefs.IsInvalidArgument)
		expectRejected("no cluster", c.Nodes["i1"], newEndpoint("ov", "app"), errdefs.IsNotFound)
		c.Crash(m1)
		expectRejected("no quorum", w1, newEndpoint("ov", "app"), errdefs.IsUnavailable)
		cluster.FoundedWithFormat(m1, format.Second)
		c.Restart(m1)
		c.Leader()
		expectRejected("older format", m1, newEndpoint("ov", "app"), errdefs.IsFailedPrecondition)
	})
}
