// Package networks serves /networks of the Engine API.
package networks

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	mobynetwork "github.com/moby/moby/api/types/network"
	"google.golang.org/grpc"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/docker/decode"
	"github.com/muster/muster/gateway/docker/removal"
	"github.com/muster/muster/gateway/docker/rest"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/network"
)

type api struct {
	conn     grpc.ClientConnInterface
	networks controlpb.NetworkServiceClient
}

// Routes returns the operations on networks.
func Routes(conn grpc.ClientConnInterface) []rest.Route {
	a := api{conn, controlpb.NewNetworkServiceClient(conn)}
	return []rest.Route{
		{Pattern: "GET /networks", Handle: a.list},
		{Pattern: "GET /networks/{id}", Handle: a.inspect},
		{Pattern: "POST /networks/create", Handle: a.create},
		{Pattern: "POST /networks/{id}/connect", Handle: a.connect},
		{Pattern: "POST /networks/{id}/disconnect", Handle: a.disconnect},
		{Pattern: "DELETE /networks/{id}", Handle: a.remove, Stream: true},
		{Pattern: "POST /networks/prune", Handle: a.prune},
	}
}

func (a api) create(ctx context.Context, c *rest.Call) error {
	var body decode.Network
	if err := c.Decode(&body); err != nil {
		return err
	}
	spec, err := decode.NetworkSpec(body)
	if err != nil {
		return err
	}
	r, err := a.networks.CreateNetwork(ctx, &controlpb.CreateNetworkRequest{Spec: spec})
	if errdefs.IsAlreadyExists(err) && !spec.GetIngress() {
		return rest.Errorf(http.StatusConflict, "network with name %s already exists", spec.GetName())
	}
	if err != nil {
		return err
	}
	return c.JSON(http.StatusCreated, mobynetwork.CreateResponse{ID: r.GetNetwork().GetId()})
}

func (a api) connect(ctx context.Context, c *rest.Call) error {
	var body mobynetwork.ConnectRequest
	if err := c.Decode(&body); err != nil {
		return err
	}
	request, err := decode.ConnectTask(body)
	if err != nil {
		return err
	}
	request.Network = c.Name
	if _, err := a.networks.ConnectTask(ctx, request); err != nil {
		return err
	}
	return c.Status(http.StatusOK)
}

func (a api) disconnect(ctx context.Context, c *rest.Call) error {
	var body mobynetwork.DisconnectRequest
	if err := c.Decode(&body); err != nil {
		return err
	}
	if _, err := a.networks.DisconnectTask(ctx, &controlpb.DisconnectTaskRequest{Network: c.Name, Task: body.Container, Force: body.Force}); err != nil {
		return err
	}
	return c.Status(http.StatusOK)
}

func (a api) remove(ctx context.Context, c *rest.Call) error {
	if network.IsPredefined(c.Name) {
		return rest.Errorf(http.StatusForbidden, "%s is a pre-defined network and cannot be removed", c.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, removal.Timeout)
	defer cancel()
	ref := c.Name // replaced by the ID after the first response, as the name may be reused
	err := removal.Await(ctx, controlpb.NewServiceServiceClient(a.conn), func() ([]*controlpb.NetworkUser, error) {
		r, err := a.networks.GetNetwork(ctx, &controlpb.GetNetworkRequest{Network: ref})
		ref = r.GetNetwork().GetId()
		return r.GetUsers(), err
	})
	if err == nil {
		_, err = a.networks.RemoveNetwork(ctx, &controlpb.RemoveNetworkRequest{Network: ref})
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
	all, err := client.ListNetworks(ctx, a.networks)
	if err != nil && !rest.IsNoManager(err) { // "docker system prune" is run on every node
		return err
	}
	var report mobynetwork.PruneReport
	for _, v := range all {
		n := v.GetNetwork()
		if !filter.UnusedNetwork(v) || !fits(n.GetSpec().GetLabels(), n.GetCreatedAt().AsTime()) {
			continue
		}
		switch _, err := a.networks.RemoveNetwork(ctx, &controlpb.RemoveNetworkRequest{Network: n.GetId()}); {
		case err == nil:
			report.NetworksDeleted = append(report.NetworksDeleted, n.GetSpec().GetName())
		case !filter.LostRace(err) && !rest.IsNoManager(err):
			return err
		}
	}
	slices.Sort(report.NetworksDeleted)
	return c.JSON(http.StatusOK, report)
}
