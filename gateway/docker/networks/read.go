package networks

import (
	"context"
	"maps"
	"net/http"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"
	mobynetwork "github.com/moby/moby/api/types/network"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/api/ingressview"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func (a api) list(ctx context.Context, c *rest.Call) error {
	known := catalog.NetworkFilters()
	f, err := rest.FiltersOf(c, known)
	if err != nil {
		return err
	}
	all, err := a.networks.List(ctx)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(n catalog.Network) bool { return !filter.Selected(known, f, n) })
	return rest.List(c, all, func(n catalog.Network) docker.Network {
		shown := show(n)
		clear(shown.Containers) // as in Docker, only inspect lists them
		return shown
	})
}

func (a api) inspect(ctx context.Context, c *rest.Call) error {
	scope, get := c.Query.Get("scope"), a.networks.Get
	if scope == docker.ScopeSwarm { // the CLI is looking for a network for a service; any cluster network qualifies
		if c.Name == docker.DriverBridge { // a service may name "bridge", although its tasks are not attached to it
			return c.JSON(http.StatusOK, docker.NetworkOf(&clusterpb.Network{Id: c.Name, Spec: &clusterpb.NetworkSpec{Name: c.Name, Local: true}}))
		}
		get = a.networks.GetInCluster
	}
	n, err := get(ctx, c.Name)
	if err == nil && scope != "" && scope != docker.ScopeSwarm && scope != docker.NetworkScope(n.GetNetwork()) {
		err = errdefs.ErrNotFound
	}
	if err != nil {
		return rest.Missing(err, "network", c.Name)
	}
	shown := show(n)
	if n.Bridge == nil || len(n.Users) > 0 {
		tasks, err := a.networks.Tasks(ctx)
		if err != nil {
			return err
		}
		maps.Copy(shown.Containers, endpoints(tasks, n.GetNetwork()))
	}
	if c.Bool("verbose") && len(n.Users) > 0 {
		nodes, err := client.ListNodes(ctx, controlpb.NewNodeServiceClient(a.conn))
		if err != nil {
			return err
		}
		hosts := make(map[string]string)
		for _, n := range nodes {
			hosts[n.GetNode().GetId()] = docker.NodeOf(n).Status.Addr
		}
		shown.Services = docker.NetworkServicesOf(n.Users, hosts)
	}
	return c.JSON(http.StatusOK, shown)
}

// show returns n as dockerd would. Each subnet has a gateway: by default its first address, which is never allocated.
// The exception is a bridge's subnet that was requested without a gateway. An overlay's IPAM options, if there are any,
// get Swarm's option for serial allocation, which is muster's only order of allocation.
func show(n catalog.Network) docker.Network {
	out := n.Docker()
	if ingressview.HidesIPv6(n.GetNetwork()) {
		out.EnableIPv6 = false
		out.IPAM.Config = slices.DeleteFunc(out.IPAM.Config, func(c mobynetwork.IPAMConfig) bool { return c.Subnet.Addr().Is6() })
	}
	if out.Driver == docker.DriverOverlay && len(out.IPAM.Options) > 0 {
		out.IPAM.Options["com.docker.network.ipam.serial"] = "true"
	}
	for i := range out.IPAM.Config {
		config := &out.IPAM.Config[i]
		first := config.Subnet.Addr().Next()
		switch {
		case omitsGateway(n, config.Subnet.String()):
			config.Gateway = netip.Addr{}
		case !config.Gateway.IsValid() && !slices.Contains(slices.Collect(maps.Values(config.AuxAddress)), first):
			config.Gateway = first
		}
	}
	return out
}

// omitsGateway reports whether n is a bridge whose creator requested the subnet without a gateway.
func omitsGateway(n catalog.Network, subnet string) bool {
	if n.Bridge != nil {
		return slices.ContainsFunc(n.Bridge.GetSpec().GetSubnets(), func(s *standalonepb.Subnet) bool {
			return s.GetSubnet() == subnet && s.GetGateway() == ""
		})
	}
	spec := n.GetNetwork().GetSpec()
	return spec.GetLocal() && slices.ContainsFunc(spec.GetSubnets(), func(s *clusterpb.SubnetSpec) bool {
		return s.GetSubnet() == subnet && !slices.Contains(slices.Collect(maps.Values(s.GetReserved())), docker.Gateway)
	})
}

// endpoints returns the containers attached to n, keyed by ID.
func endpoints(containers []*containerspb.Container, n *clusterpb.Network) map[string]mobynetwork.EndpointResource {
	out := make(map[string]mobynetwork.EndpointResource)
	byID := map[string]*clusterpb.Network{n.GetId(): n}
	for _, c := range containers {
		t := c.GetTask()
		for _, a := range ingressview.Attachments(t, docker.TaskOf(t, byID).NetworksAttachments, byID) {
			if a.Network.ID != n.GetId() {
				continue
			}
			endpoint := mobynetwork.EndpointResource{Name: pod.Name(t), EndpointID: t.GetId()}
			for _, addr := range a.Addresses {
				if addr.Addr().Is4() {
					endpoint.IPv4Address = addr
				} else {
					endpoint.IPv6Address = addr
				}
			}
			out[t.GetId()] = endpoint
		}
	}
	return out
}
