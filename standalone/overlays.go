package standalone

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/ingress"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/standalone/internal/bridge"
	"github.com/muster/muster/standalone/internal/engine"
)

// overlays gives standalone containers access to the networks of the current cluster.
type overlays struct{ h *Host }

var _ bridge.Overlays = overlays{}

// Find implements bridge.Overlays.
func (o overlays) Find(ctx context.Context, ref string) (n *clusterpb.Network, err error) {
	err = o.h.cfg.CallManagers(ctx, func(ctx context.Context, c dispatchpb.EndpointServiceClient) error {
		found, err := c.FindNetwork(ctx, &dispatchpb.FindNetworkRequest{Network: ref})
		n = found.GetNetwork()
		return err
	})
	return n, err
}

// Put implements bridge.Overlays.
func (o overlays) Put(ctx context.Context, e *clusterpb.NodeEndpoint) (addresses []string, err error) {
	err = o.h.cfg.CallManagers(ctx, func(ctx context.Context, c dispatchpb.EndpointServiceClient) error {
		put, err := c.PutEndpoint(ctx, &dispatchpb.PutEndpointRequest{Endpoint: e})
		addresses = put.GetAddresses()
		return err
	})
	return addresses, err
}

// Plug implements bridge.Overlays.
func (o overlays) Plug(ctx context.Context, t ingress.Task) error {
	if p := o.h.cluster.plane.Load(); p != nil {
		return p.Attach(ctx, t)
	}
	return fmt.Errorf("this node is not participating in a cluster: %w", errdefs.ErrUnavailable)
}

// Release implements bridge.Overlays.
func (o overlays) Release(ctx context.Context, endpointID string) error {
	p := o.h.cluster.plane.Load()
	if p == nil {
		return nil
	}
	if err := p.Detach(ctx, endpointID); err != nil {
		return err
	}
	return o.h.cfg.CallManagers(ctx, func(ctx context.Context, c dispatchpb.EndpointServiceClient) error {
		_, err := c.DeleteEndpoint(ctx, &dispatchpb.DeleteEndpointRequest{Id: endpointID})
		return err
	})
}

// Disconnect implements bridge.Overlays.
func (o overlays) Disconnect(ctx context.Context, containerID, networkID string) error {
	_, err := engine.Server{Engine: o.h.engine}.DisconnectContainer(ctx,
		&standalonepb.DisconnectContainerRequest{ContainerId: containerID, Network: networkID})
	return err
}
