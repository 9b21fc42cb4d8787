package catalog

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"

	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/stack"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// Prepare creates the node's instances of the cluster's bridge networks, as DESIGN.md describes. Call it before a request
// that connects a standalone container to the endpoints. It leaves all other networks, including unknown ones, to that
// request. It never changes the cluster.
func (s Networks) Prepare(ctx context.Context, endpoints ...*standalonepb.EndpointSpec) error {
	for _, e := range endpoints {
		b, err := s.bridge(ctx, e.GetNetwork())
		switch {
		case inaccessible(err):
			continue
		case err == nil && b.is(e.GetNetwork()):
			err = s.yieldToServices(ctx, b)
		default:
			err = s.instantiate(ctx, e.GetNetwork())
		}
		if err != nil {
			return fmt.Errorf("prepare network %s on this node: %w", e.GetNetwork(), err)
		}
	}
	return nil
}

// instantiate creates a bridge with the ID and settings of a bridge network that is unused in the cluster.
func (s Networks) instantiate(ctx context.Context, ref string) error {
	r, _ := s.probe(ctx, ref)
	n := r.GetNetwork()
	if !n.GetSpec().GetLocal() || len(r.GetUsers())+len(r.GetContainers()) > 0 || n.GetSpec().GetLabels()[stack.Label] != "" {
		return nil
	}
	_, err := s.bridges.CreateBridge(ctx, &standalonepb.CreateBridgeRequest{Id: n.GetId(), Spec: bridgeSpec(n.GetSpec())})
	if _, errGet := s.bridge(ctx, n.GetId()); errGet == nil { // a concurrent request may have created it
		return nil
	}
	return err
}

// yieldToServices removes an idle instance if services use its network, so that the next container can reach them.
func (s Networks) yieldToServices(ctx context.Context, b Network) error {
	if len(b.Members) > 0 || len(s.definition(ctx, b).GetUsers()) == 0 {
		return nil
	}
	_, err := s.bridges.RemoveBridge(ctx, &standalonepb.RemoveBridgeRequest{Bridge: b.ID()})
	if errdefs.IsNotFound(err) || errdefs.IsFailedPrecondition(err) { // a concurrent request has removed or joined it
		return nil
	}
	return err
}

// definition returns the cluster's network of which b is an instance. It returns nil if there is none, or no leader.
func (s Networks) definition(ctx context.Context, b Network) *controlpb.GetNetworkResponse {
	if !id.Valid(b.ID()) {
		return nil
	}
	if r, err := s.probe(ctx, b.ID()); err == nil {
		return r
	}
	return nil
}

// removeBridge removes a bridge and its definition. The definition goes first, because a service may prevent its removal.
func (s Networks) removeBridge(ctx context.Context, b Network) error {
	if len(b.Members) == 0 && s.definition(ctx, b) != nil {
		_, err := s.cluster.RemoveNetwork(ctx, &controlpb.RemoveNetworkRequest{Network: b.ID()})
		if err != nil && !errdefs.IsNotFound(err) && !noState(err) {
			return err
		}
	}
	_, err := s.bridges.RemoveBridge(ctx, &standalonepb.RemoveBridgeRequest{Bridge: b.ID()})
	return err
}
