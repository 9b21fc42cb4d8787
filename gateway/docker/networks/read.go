package networks

import (
	"context"
	"net/http"
	"slices"

	"github.com/containerd/errdefs"
	mobynetwork "github.com/moby/moby/api/types/network"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/gateway/docker/rest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
)

func (a api) list(ctx context.Context, c *rest.Call) error {
	known := filter.Networks()
	f, err := rest.FiltersOf(c, known)
	if err != nil {
		return err
	}
	all, err := client.ListNetworks(ctx, a.networks)
	if rest.IsNoManager(err) {
		var containers []*containerspb.Container
		containers, err = a.containers(ctx)
		all = networksOf(containers)
	}
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(v *controlpb.NetworkView) bool { return !filter.Selected(known, f, v) })
	return rest.List(c, all, func(v *controlpb.NetworkView) docker.Network { return docker.NetworkOf(v.GetNetwork()) })
}

func (a api) inspect(ctx context.Context, c *rest.Call) error {
	containers, err := a.containers(ctx)
	if err != nil {
		return err
	}
	r, err := a.networks.GetNetwork(ctx, &controlpb.GetNetworkRequest{Network: c.Name})
	if rest.IsNoManager(err) {
		r, err = find(networksOf(containers), c.Name)
	}
	// With scope=swarm the CLI looks for networks that services can use. Every network qualifies.
	if scope := c.Query.Get("scope"); err == nil && scope != "" && scope != docker.ScopeSwarm && scope != docker.NetworkScope(r.GetNetwork()) {
		err = errdefs.ErrNotFound
	}
	if err != nil {
		return rest.Missing(err, "network", c.Name)
	}
	shown := docker.NetworkOf(r.GetNetwork())
	shown.Containers = endpoints(containers, r.GetNetwork())
	if c.Bool("verbose") && len(r.GetUsers()) > 0 {
		nodes, err := client.ListNodes(ctx, controlpb.NewNodeServiceClient(a.conn))
		if err != nil {
			return err
		}
		hosts := make(map[string]string)
		for _, n := range nodes {
			hosts[n.GetNode().GetId()] = docker.NodeOf(n).Status.Addr
		}
		shown.Services = docker.NetworkServicesOf(r.GetUsers(), hosts)
	}
	return c.JSON(http.StatusOK, shown)
}

// containers returns the main container of each non-terminal task on this node.
func (a api) containers(ctx context.Context) ([]*containerspb.Container, error) {
	all, err := client.ListContainers(ctx, containerspb.NewContainerServiceClient(a.conn), false)
	return slices.DeleteFunc(all, func(c *containerspb.Container) bool {
		t := c.GetTask()
		return pod.TaskID(t.GetId()) != t.GetId() || lifecycle.Ended(t.GetStatus().GetState())
	}), err
}

// networksOf returns the networks that are visible on a worker. Portainer's agent needs them.
func networksOf(containers []*containerspb.Container) (out []*controlpb.NetworkView) {
	for _, n := range network.Predefined() {
		out = append(out, &controlpb.NetworkView{Network: n})
	}
	for _, c := range containers {
		for _, n := range c.GetNetworks() {
			if _, err := find(out, n.GetId()); err != nil {
				out = append(out, &controlpb.NetworkView{Network: n, Tasks: 1})
			}
		}
	}
	return out
}

func find(all []*controlpb.NetworkView, idOrName string) (*controlpb.GetNetworkResponse, error) {
	for _, v := range all {
		if n := v.GetNetwork(); n.GetId() == idOrName || n.GetSpec().GetName() == idOrName {
			return &controlpb.GetNetworkResponse{Network: n}, nil
		}
	}
	return nil, errdefs.ErrNotFound
}

// endpoints returns the containers attached to n, keyed by ID.
func endpoints(containers []*containerspb.Container, n *clusterpb.Network) map[string]mobynetwork.EndpointResource {
	out := make(map[string]mobynetwork.EndpointResource)
	for _, c := range containers {
		t := c.GetTask()
		for _, a := range docker.TaskOf(t, map[string]*clusterpb.Network{n.GetId(): n}).NetworksAttachments {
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
