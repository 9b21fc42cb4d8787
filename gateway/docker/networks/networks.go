// Package networks serves /networks of the Engine API.
package networks

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	mobynetwork "github.com/moby/moby/api/types/network"
	"google.golang.org/grpc"

	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/docker/decode"
	"github.com/muster/muster/gateway/docker/internal/form"
	"github.com/muster/muster/gateway/docker/internal/runspec"
	"github.com/muster/muster/gateway/docker/removal"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/api/offline"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/network"
)

type api struct {
	conn     grpc.ClientConnInterface
	networks catalog.Networks
	cluster  controlpb.NetworkServiceClient
}

// Routes returns the operations on networks.
func Routes(daemon grpc.ClientConnInterface) []rest.Route {
	perRequest := func(handle func(api, context.Context, *rest.Call) error) func(context.Context, *rest.Call) error {
		return func(ctx context.Context, c *rest.Call) error {
			conn := &offline.Conn{ClientConnInterface: daemon}
			a := api{conn, catalog.NewNetworks(conn), controlpb.NewNetworkServiceClient(conn)}
			return handle(a, ctx, c)
		}
	}
	return []rest.Route{
		{Pattern: "GET /networks", Handle: perRequest(api.list)},
		{Pattern: "GET /networks/{id}", Handle: perRequest(api.inspect)},
		{Pattern: "POST /networks/create", Handle: perRequest(api.create)},
		{Pattern: "POST /networks/{id}/connect", Handle: perRequest(api.connect)},
		{Pattern: "POST /networks/{id}/disconnect", Handle: perRequest(api.disconnect)},
		{Pattern: "DELETE /networks/{id}", Handle: perRequest(api.remove), Stream: true},
		{Pattern: "POST /networks/prune", Handle: perRequest(api.prune)},
	}
}

func (a api) create(ctx context.Context, c *rest.Call) error {
	var body decode.Network
	if err := c.Decode(&body); err != nil {
		return err
	}
	request := catalog.NewNetwork{Scope: body.Scope}
	if body.Driver == docker.DriverOverlay {
		request.Scope = docker.ScopeSwarm
	} else if body.Scope != docker.ScopeSwarm && body.IPAM != nil && len(body.IPAM.Options) > 0 {
		// Create a bridge, because a cluster network cannot store IPAM options.
		request.Scope, request.IPAMOptions = docker.ScopeLocal, body.IPAM.Options
	}
	spec, err := decode.NetworkSpec(body)
	if err != nil {
		return err
	}
	request.Spec = spec
	// Add the DockerForm only for the swarm scope. IfSupported queries the cluster, and for other scopes the node might
	// not be in a cluster at all.
	if request.Scope == docker.ScopeSwarm {
		if request.DockerForm, err = form.IfSupported(ctx, a.conn, decode.NetworkForm(body, spec)); err != nil {
			return err
		}
	}
	id, err := a.networks.Create(ctx, request)
	if errdefs.IsAlreadyExists(err) && !spec.GetIngress() {
		return rest.Errorf(http.StatusConflict, "network with name %s already exists", spec.GetName())
	}
	if err != nil {
		return err
	}
	return c.JSON(http.StatusCreated, mobynetwork.CreateResponse{ID: id, Warning: strings.Join(c.Warnings(), " ")})
}

func (a api) connect(ctx context.Context, c *rest.Call) error {
	var body mobynetwork.ConnectRequest
	if err := c.Decode(&body); err != nil {
		return err
	}
	id, err := a.networks.FindStandalone(ctx, body.Container)
	if err != nil {
		return err
	}
	if id != "" {
		if err := a.networks.Connect(ctx, id, runspec.Endpoint(c.Name, body.EndpointConfig)); err != nil {
			return rest.Missing(err, "network", c.Name)
		}
		return c.Status(http.StatusOK)
	}
	request, err := decode.ConnectTask(body)
	if err != nil {
		return err
	}
	request.Network = c.Name
	if _, err := a.cluster.ConnectTask(ctx, request); err != nil {
		return catalog.NoContainer(err, body.Container)
	}
	return c.Status(http.StatusOK)
}

func (a api) disconnect(ctx context.Context, c *rest.Call) error {
	var body mobynetwork.DisconnectRequest
	if err := c.Decode(&body); err != nil {
		return err
	}
	id, err := a.networks.FindStandalone(ctx, body.Container)
	if err != nil {
		return err
	}
	if id != "" {
		if err := a.networks.Disconnect(ctx, id, c.Name); err != nil {
			return err
		}
	} else if _, err := a.cluster.DisconnectTask(ctx, &controlpb.DisconnectTaskRequest{Network: c.Name, Task: body.Container, Force: body.Force}); err != nil {
		return catalog.NoContainer(err, body.Container)
	}
	return c.Status(http.StatusOK)
}

func (a api) remove(ctx context.Context, c *rest.Call) error {
	if network.IsPredefined(c.Name) || c.Name == docker.DriverBridge {
		return rest.Errorf(http.StatusForbidden, "%s is a pre-defined network and cannot be removed", c.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, removal.Timeout)
	defer cancel()
	var n catalog.Network
	err := removal.Await(ctx, controlpb.NewServiceServiceClient(a.conn), func() (_ []*controlpb.NetworkUser, err error) {
		n, err = a.networks.Get(ctx, cmp.Or(n.ID(), c.Name)) // by ID after the first response, as the name may be reused
		return n.Users, err
	})
	if err == nil {
		err = a.networks.Remove(ctx, n.ID())
	}
	if err != nil {
		return rest.Missing(err, "network", c.Name)
	}
	return c.Status(http.StatusNoContent)
}

func (a api) prune(ctx context.Context, c *rest.Call) error {
	f, err := c.Filters("label", "label!", "until")
	if err != nil {
		return err
	}
	fits, err := filter.Prune(f, time.Now())
	if err != nil {
		return err
	}
	all, err := a.networks.List(ctx)
	if err != nil {
		return err
	}
	var report mobynetwork.PruneReport
	for _, v := range all {
		n := v.GetNetwork()
		if !filter.UnusedNetwork(v.NetworkView) || !fits(n.GetSpec().GetLabels(), n.GetCreatedAt().AsTime()) {
			continue
		}
		switch err := a.networks.Remove(ctx, n.GetId()); {
		case err == nil:
			report.NetworksDeleted = append(report.NetworksDeleted, n.GetSpec().GetName())
		case !filter.LostRace(err) && !offline.Is(err) && !rest.IsNoManager(err):
			return err
		}
	}
	slices.Sort(report.NetworksDeleted)
	return c.JSON(http.StatusOK, report)
}
