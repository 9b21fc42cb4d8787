package bridge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/lazyregexp"
	protocall "github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/id"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// validID matches the IDs of both standalone networks and cluster networks. IDs must be validated, because they are
// used in file names.
var validID = lazyregexp.New(`^[a-z0-9]{12,64}$`)

// Service implements BridgeService.
type Service struct {
	standalonepb.UnimplementedBridgeServiceServer
	m *Manager
}

// NewService returns the API of a Manager.
func NewService(m *Manager) *Service { return &Service{m: m} }

// CreateBridge stores a network. Its bridge is created for the first container.
func (s *Service) CreateBridge(_ context.Context, r *standalonepb.CreateBridgeRequest) (*standalonepb.CreateBridgeResponse, error) {
	name, networkID := r.GetSpec().GetName(), cmp.Or(r.GetId(), id.NewStandalone())
	if slices.Contains([]string{defaultNetwork, "host", "none", "default", "container"}, name) || strings.HasPrefix(name, "container:") {
		return nil, fmt.Errorf("operation is not permitted on predefined %s network: %w", name, errdefs.ErrPermissionDenied)
	}
	if !validID().MatchString(networkID) {
		return nil, errtext.Invalidf("invalid network ID %q: use 12 to 64 lowercase letters and digits", networkID)
	}
	claims, err := foreignClaims(s.m.cfg.Cluster(), networkID)
	if err != nil {
		return nil, err
	}
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	networks := &s.m.networks
	if other := cmp.Or(networks.named(name), networks.byID[networkID]); other != nil {
		taken := fmt.Errorf("network with name %s already exists: %w", other.name, errdefs.ErrAlreadyExists)
		return nil, protocall.WithSubject(taken, protocall.ReasonNameTaken, "network "+other.name)
	}
	n, err := networks.plan(networkID, proto.CloneOf(r.GetSpec()), claims)
	if err != nil {
		return nil, err
	}
	if _, err := findBridge(n); err != nil {
		return nil, err
	}
	if err := networks.put(n); err != nil {
		return nil, err
	}
	s.m.cfg.publish("create", n, "")
	return &standalonepb.CreateBridgeResponse{Bridge: s.describe(n)}, nil
}

// ListBridges lists the networks, ordered by name.
func (s *Service) ListBridges(context.Context, *standalonepb.ListBridgesRequest) (*standalonepb.ListBridgesResponse, error) {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	list := &standalonepb.ListBridgesResponse{}
	for _, n := range s.m.networks.sorted() {
		list.Bridges = append(list.Bridges, s.describe(n))
	}
	return list, nil
}

// GetBridge describes one network.
func (s *Service) GetBridge(_ context.Context, r *standalonepb.GetBridgeRequest) (*standalonepb.GetBridgeResponse, error) {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	n, err := s.m.networks.find(r.GetBridge())
	if err != nil {
		return nil, err
	}
	return &standalonepb.GetBridgeResponse{Bridge: s.describe(n)}, nil
}

// describe returns a network with its members. s.m.mu must be held.
func (s *Service) describe(n *network) *standalonepb.Bridge {
	b := proto.CloneOf(n.record)
	for _, box := range s.m.sandboxes {
		if e := box.in(n.id); e != nil && !box.isLease() {
			b.Members = append(b.Members, &standalonepb.Member{ContainerId: box.id, ContainerName: box.name, Endpoint: box.describeEndpoint(e)})
		}
	}
	slices.SortFunc(b.Members, func(x, y *standalonepb.Member) int {
		return strings.Compare(x.GetContainerName(), y.GetContainerName())
	})
	return b
}

// RemoveBridge removes a network that has no running container.
func (s *Service) RemoveBridge(ctx context.Context, r *standalonepb.RemoveBridgeRequest) (*standalonepb.RemoveBridgeResponse, error) {
	if err := s.m.awaitRestore(ctx); err != nil {
		return nil, err
	}
	n, err := s.unregister(r.GetBridge())
	if err != nil {
		return nil, err
	}
	s.m.cfg.publish("destroy", n, "")
	// Delete the bridge before its nftables rules, so that the bridge is never unprotected.
	return &standalonepb.RemoveBridgeResponse{}, errors.Join(deleteBridge(n), s.m.syncRules())
}

// unregister removes an unused network from the registry. The caller must remove the network's kernel state.
func (s *Service) unregister(ref string) (*network, error) {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	n, err := s.m.networks.find(ref)
	if err != nil {
		return nil, err
	}
	if n.isDefault() {
		return nil, fmt.Errorf("%s is a pre-defined network and cannot be removed: %w", n.name, errdefs.ErrPermissionDenied)
	}
	var members []string
	for _, box := range s.m.users(n) {
		members = append(members, box.name)
	}
	if slices.Sort(members); len(members) > 0 {
		return nil, fmt.Errorf("network %s has active endpoints (%s): stop or disconnect those containers first: %w",
			n.name, strings.Join(slices.Compact(members), ", "), errdefs.ErrFailedPrecondition)
	}
	if err := s.m.networks.remove(n); err != nil {
		return nil, err
	}
	delete(s.m.lastUsed, n.id)
	return n, nil
}

// LeaseNamespace provides a network namespace until the call ends. The namespace is in the requested bridge network, or
// else in the default network.
func (s *Service) LeaseNamespace(r *standalonepb.LeaseNamespaceRequest, stream standalonepb.BridgeService_LeaseNamespaceServer) (err error) {
	ctx, leaseID := stream.Context(), id.NewStandalone()
	box, err := s.m.Attach(ctx, &standalonepb.Container{
		Id: leaseID, Spec: &standalonepb.Spec{Endpoints: []*standalonepb.EndpointSpec{{Network: cmp.Or(r.GetNetwork(), defaultNetwork)}}},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.m.Detach(context.WithoutCancel(ctx), leaseID)) }()
	if err := stream.Send(&standalonepb.LeaseNamespaceResponse{Netns: box.GetNetns()}); err != nil {
		return err
	}
	<-ctx.Done()
	return ctx.Err()
}
