package network

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/manager/api/lookup"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/network"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// maxNames and maxNamesSize limit the DNS names of one endpoint, which every node receives.
const maxNames, maxNamesSize = 64, 1024

// Endpoints implements EndpointService. The caller's certificate identifies the node, so a node can
// change only its own endpoints.
type Endpoints struct {
	dispatchpb.UnimplementedEndpointServiceServer

	Store once.Store
}

// FindNetwork returns a network that the calling node's containers may join.
func (s *Endpoints) FindNetwork(ctx context.Context, r *dispatchpb.FindNetworkRequest) (*dispatchpb.FindNetworkResponse, error) {
	nodeID, err := call.Node(ctx)
	if err != nil {
		return nil, err
	}
	n, err := attachable(s.Store.State(), nodeID, r.GetNetwork())
	if err != nil {
		return nil, err
	}
	n = proto.CloneOf(n)
	n.Spec.Labels = nil
	return &dispatchpb.FindNetworkResponse{Network: n}, nil
}

// attachable looks up a network, and checks that the containers of a node may join it. The network
// must be attachable, with one exception: containers on a manager may join any node-local network,
// because Docker does not require the attachable flag for a bridge network.
func attachable(st *state.State, nodeID, ref string) (*clusterpb.Network, error) {
	n, err := lookup.Network(st, ref)
	if err != nil {
		return nil, err
	}
	node, _ := st.Node(nodeID)
	open := n.GetSpec().GetAttachable() || n.GetSpec().GetLocal() && node.GetRole() == role.Manager
	switch denial := "network " + n.GetSpec().GetName() + " not manually attachable"; {
	case n.GetId() == network.Ingress || network.IsPredefined(n.GetId()):
		return nil, errdefs.ErrPermissionDenied.WithMessage(denial)
	case !open:
		return nil, errdefs.ErrPermissionDenied.WithMessage(denial +
			": create it with --attachable, or with --driver bridge --scope local if only this node's containers use it")
	}
	if err := hostOverlap(node, n); err != nil {
		return nil, fmt.Errorf("the containers of this node cannot connect to network %s: %w", n.GetSpec().GetName(), err)
	}
	return n, feature.ContainerEndpoints.Require(st.Cluster(), "a standalone container in a network of the cluster")
}

// PutEndpoint creates an endpoint of the calling node, or changes its names.
func (s *Endpoints) PutEndpoint(ctx context.Context, r *dispatchpb.PutEndpointRequest) (*dispatchpb.PutEndpointResponse, error) {
	nodeID, err := call.Node(ctx)
	if err != nil {
		return nil, err
	}
	e := r.GetEndpoint()
	return once.Write[*dispatchpb.PutEndpointResponse]{
		Decide: func(st *state.State) (*raftpb.Change, error) {
			n, err := attachable(st, nodeID, e.GetNetworkId())
			if err != nil {
				return nil, err
			}
			return state.PutEndpoint(nodeID, &clusterpb.NodeEndpoint{
				Id: e.GetId(), ContainerId: e.GetContainerId(), NetworkId: n.GetId(), Addresses: e.GetAddresses(), Names: e.GetNames(),
			}), validateEndpoint(st, e, n)
		},
		Answer: func(st *state.State, _ string) (*dispatchpb.PutEndpointResponse, error) {
			if stored := endpointOn(st, nodeID, e.GetId()); stored != nil {
				return &dispatchpb.PutEndpointResponse{Addresses: stored.GetAddresses()}, nil
			}
			return nil, fmt.Errorf("endpoint %s was released meanwhile: %w", e.GetId(), errdefs.ErrConflict)
		},
	}.Do(ctx, s.Store)
}

func validateEndpoint(st *state.State, e *clusterpb.NodeEndpoint, n *clusterpb.Network) error {
	switch names := e.GetNames(); {
	case !id.IsStandalone(e.GetId()) || !id.IsStandalone(e.GetContainerId()):
		return fmt.Errorf("the IDs of an endpoint and its container must have 64 hex digits: %w", errdefs.ErrInvalidArgument)
	case len(names) == 0 || slices.Contains(names, "") || len(names) > maxNames || len(strings.Join(names, "")) > maxNamesSize:
		return fmt.Errorf("a container must have 1 to %d names in network %s, with at most %d bytes in total: %w",
			maxNames, n.GetSpec().GetName(), maxNamesSize, errdefs.ErrInvalidArgument)
	}
	for _, other := range state.EndpointsIn(st, n.GetId()) {
		// The DNS resolver identifies an endpoint by its short ID. If two endpoints had the same short ID, one would
		// replace the other.
		if other.GetId() != e.GetId() && id.Short(other.GetId()) == id.Short(e.GetId()) {
			return fmt.Errorf("network %s already has an endpoint whose ID starts with %s: %w", n.GetSpec().GetName(), id.Short(e.GetId()), errdefs.ErrAlreadyExists)
		}
	}
	return spec.ValidateConnection(nil, &clusterpb.AttachmentSpec{Network: n.GetSpec().GetName(), Addresses: e.GetAddresses()})
}

// DeleteEndpoint releases an endpoint of the calling node.
func (s *Endpoints) DeleteEndpoint(ctx context.Context, r *dispatchpb.DeleteEndpointRequest) (*dispatchpb.DeleteEndpointResponse, error) {
	nodeID, err := call.Node(ctx)
	if err != nil {
		return nil, err
	}
	_, err = once.Write[string]{
		Decide: func(st *state.State) (change *raftpb.Change, _ error) {
			if endpointOn(st, nodeID, r.GetId()) != nil {
				change = state.DeleteEndpoint(nodeID, r.GetId())
			}
			return change, nil
		},
		Answer: once.ID,
	}.Do(ctx, s.Store)
	return new(dispatchpb.DeleteEndpointResponse), err
}

// endpointOn returns an endpoint of a node, or nil.
func endpointOn(st *state.State, nodeID, endpointID string) *clusterpb.NodeEndpoint {
	n, _ := st.Node(nodeID)
	for _, e := range n.GetEndpoints() {
		if e.GetId() == endpointID {
			return e
		}
	}
	return nil
}

// containersIn returns the standalone containers in a network.
func containersIn(st *state.State, networkID string) (list []*controlpb.NetworkTask) {
	for node, e := range state.EndpointsIn(st, networkID) {
		list = append(list, &controlpb.NetworkTask{Id: e.GetContainerId(), Name: e.GetNames()[0], NodeId: node.GetId(), Addresses: e.GetAddresses()})
	}
	return list
}
