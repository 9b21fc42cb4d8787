// Package networks serves /networks of the Engine API.
package networks

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	mobynetwork "github.com/moby/moby/api/types/network"
	"google.golang.org/grpc"

	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/docker/decode"
	"github.com/muster/muster/gateway/docker/internal/clash"
	"github.com/muster/muster/gateway/docker/internal/form"
	"github.com/muster/muster/gateway/docker/internal/runspec"
	"github.com/muster/muster/gateway/docker/removal"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/api/offline"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/call"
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
	body.IPAM = cmp.Or(body.IPAM, new(mobynetwork.IPAM))
	request := catalog.NewNetwork{Scope: body.Scope, ConfigOnly: body.ConfigOnly}
	if body.ConfigFrom != nil && body.ConfigFrom.Network != "" {
		request.ConfigFrom = body.ConfigFrom.Network
		if err := a.copyConfig(ctx, &body); err != nil {
			return err
		}
	}
	var warnings []string
	switch {
	case body.Driver == docker.DriverOverlay || body.Scope == docker.ScopeSwarm:
		request.Scope = docker.ScopeSwarm
		if request.ConfigFrom != "" {
			warnings = append(warnings, "ConfigFrom: every node uses the settings that "+request.ConfigFrom+" has on this node")
		}
	case len(body.IPAM.Options) > 0 || request.ConfigOnly || request.ConfigFrom != "":
		// Create a bridge, because only a bridge stores these settings.
		request.Scope, request.IPAMOptions = docker.ScopeLocal, body.IPAM.Options
	}
	settings := body
	settings.ConfigOnly, settings.ConfigFrom = false, nil
	spec, err := decode.NetworkSpec(settings)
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
	if err != nil {
		return createError(request, err)
	}
	return c.JSON(http.StatusCreated, mobynetwork.CreateResponse{ID: id, Warning: strings.Join(c.Warnings(warnings...), " ")})
}

// createError gives the failure of a request Docker's status: 409 only if the name or the role of ingress is taken.
func createError(r catalog.NewNetwork, err error) error {
	isBridge := r.Spec.GetLocal() && r.Scope != docker.ScopeSwarm
	switch {
	case r.Spec.GetIngress():
		return err
	case call.ReasonOf(err) == call.ReasonNameTaken:
		return rest.Errorf(http.StatusConflict, "network with name %s already exists", r.Spec.GetName())
	case isBridge && rest.ErrorOf(err).Status == http.StatusConflict: // its subnet or device is taken
		return rest.Errorf(http.StatusForbidden, "%s", errtext.Line(err))
	}
	return clash.As(http.StatusForbidden, err)
}

// copyConfig fills in a request with the settings of the config-only network that it names. The request's own labels
// take precedence.
func (a api) copyConfig(ctx context.Context, body *decode.Network) error {
	if body.ConfigOnly || len(body.IPAM.Config)+len(body.IPAM.Options)+len(body.Options) > 0 {
		return rest.Invalidf("ConfigFrom cannot be combined with ConfigOnly, subnets or options: set them in the config-only network")
	}
	name := body.ConfigFrom.Network
	from, err := a.networks.Get(ctx, name)
	if err != nil {
		return rest.Missing(err, "network", name)
	}
	config := from.Docker()
	if !config.ConfigOnly {
		return rest.Invalidf("ConfigFrom: %s is not a config-only network", text.Quote(name))
	}
	labels := maps.Clone(config.Labels)
	maps.Copy(labels, body.Labels)
	body.IPAM, body.Options, body.Labels = &config.IPAM, config.Options, labels
	body.EnableIPv4, body.EnableIPv6 = from.Bridge.GetSpec().Ipv4, new(from.Bridge.GetSpec().GetIpv6())
	return nil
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
			return rest.Missing(clash.As(http.StatusForbidden, err), "network", c.Name)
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
		isTemplate := v.Bridge.GetSpec().GetConfigOnly() // Docker keeps these too
		if isTemplate || !filter.UnusedNetwork(v.NetworkView) || !fits(n.GetSpec().GetLabels(), n.GetCreatedAt().AsTime()) {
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
