package catalog

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/containerd/errdefs"
	mobynetwork "github.com/moby/moby/api/types/network"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/docker/decode"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// leaderTimeout is how long an operation on a bridge waits for the cluster. It is several times the duration of an
// election.
const leaderTimeout = 5 * time.Second

// NewNetwork is a request to create a network.
type NewNetwork struct {
	Spec *clusterpb.NetworkSpec
	// Scope is docker.ScopeLocal for a bridge of the node, and docker.ScopeSwarm for a network of the cluster. If it is
	// empty, Create stores the network in the cluster if it can, and otherwise creates a bridge.
	Scope string
	// IPAMOptions are stored with a bridge.
	IPAMOptions map[string]string
	// DockerForm is stored with a network of the cluster.
	DockerForm *clusterpb.DockerForm
}

// Create creates a network and returns its ID. It returns AlreadyExists if the name is taken on the node or in the
// cluster.
func (s Networks) Create(ctx context.Context, r NewNetwork) (string, error) {
	name := r.Spec.GetName()
	errTaken := call.ErrNameTaken("network", name)
	b, errNode := s.bridge(ctx, name)
	if errNode == nil && b.Name() == name {
		return "", errTaken
	}
	errInvalid := spec.ValidateNetwork(r.Spec)
	mayBeBridge := r.Scope != docker.ScopeSwarm && !r.Spec.GetIngress() && (errNode == nil || errdefs.IsNotFound(errNode) || errdefs.IsInvalidArgument(errNode))
	if mayBeBridge {
		n, err := s.probe(ctx, name)
		if err == nil && n.GetNetwork().GetSpec().GetName() == name {
			return "", errTaken
		}
		noLeader := errdefs.IsUnavailable(err) || errdefs.IsDeadlineExceeded(err)
		if noManager(err) || r.Scope == docker.ScopeLocal || r.Spec.GetLocal() && (noLeader || errInvalid != nil) {
			return s.createBridge(ctx, r)
		}
	}
	if errInvalid != nil {
		return "", errInvalid
	}
	if len(r.IPAMOptions) > 0 {
		return "", fmt.Errorf("IPAM options are supported only for the bridges of a node: %w", errdefs.ErrNotImplemented)
	}
	created, err := s.cluster.CreateNetwork(ctx, &controlpb.CreateNetworkRequest{Spec: r.Spec, DockerForm: r.DockerForm})
	// Fall back to a bridge in two cases that the probe does not detect. First, the node is a worker with read access,
	// so it can look up networks but cannot create them. Second, the cluster has an older state format that rejects a
	// dot in the name.
	if mayBeBridge && (noManager(err) || r.Spec.GetLocal() && errdefs.IsFailedPrecondition(err)) {
		return s.createBridge(ctx, r)
	}
	return created.GetNetwork().GetId(), err
}

func (s Networks) createBridge(ctx context.Context, r NewNetwork) (string, error) {
	want := bridgeSpec(r.Spec)
	want.IpamOptions = r.IPAMOptions
	created, err := s.bridges.CreateBridge(ctx, &standalonepb.CreateBridgeRequest{Spec: want})
	return created.GetBridge().GetId(), err
}

// probe looks up a network in the cluster, but does not wait long for a leader.
func (s Networks) probe(ctx context.Context, ref string) (*controlpb.GetNetworkResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	return s.cluster.GetNetwork(ctx, &controlpb.GetNetworkRequest{Network: ref})
}

// Prepare moves the networks of the given endpoints from the cluster to the node. Call it before a request that
// connects a standalone container to these endpoints. It moves a network only if the network has the bridge driver
// and no service, stack or container uses it. Prepare ignores all other networks, including unknown ones, and
// leaves them to the connect request.
func (s Networks) Prepare(ctx context.Context, endpoints ...*standalonepb.EndpointSpec) error {
	for _, e := range endpoints {
		b, err := s.bridge(ctx, e.GetNetwork())
		if err == nil && b.is(e.GetNetwork()) {
			s.finishMove(ctx, b)
		} else if !inaccessible(err) {
			if err := s.move(ctx, e.GetNetwork()); err != nil {
				return fmt.Errorf("move network %s from the cluster to this node: %w", e.GetNetwork(), err)
			}
		}
	}
	return nil
}

// move creates the bridge before it removes the cluster's network, so that the network exists at all times.
func (s Networks) move(ctx context.Context, ref string) error {
	r, _ := s.probe(ctx, ref)
	n := r.GetNetwork()
	if !n.GetSpec().GetLocal() || len(r.GetUsers())+len(r.GetContainers()) > 0 || n.GetSpec().GetLabels()[stack.Label] != "" {
		return nil
	}
	_, err := s.bridges.CreateBridge(ctx, &standalonepb.CreateBridgeRequest{Id: n.GetId(), Spec: bridgeSpec(n.GetSpec())})
	if err != nil {
		if _, errGet := s.bridge(ctx, n.GetId()); errGet == nil { // a concurrent request is moving the network
			return nil
		}
		return err
	}
	if errdefs.IsFailedPrecondition(s.removeOriginal(ctx, n.GetId())) { // a service has started to use it
		_, err = s.bridges.RemoveBridge(ctx, &standalonepb.RemoveBridgeRequest{Bridge: n.GetId()})
	}
	return err
}

// finishMove removes the cluster's network if a move to the node was interrupted. A failure is harmless: lookups return
// the bridge instead of the cluster's network, and the next use of the bridge retries the removal.
func (s Networks) finishMove(ctx context.Context, bridge Network) {
	if !id.Valid(bridge.ID()) { // the bridge did not come from a cluster
		return
	}
	if _, err := s.probe(ctx, bridge.ID()); err == nil {
		_ = s.removeOriginal(ctx, bridge.ID())
	}
}

func (s Networks) removeOriginal(ctx context.Context, networkID string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaderTimeout)
	defer cancel()
	_, err := s.cluster.RemoveNetwork(ctx, &controlpb.RemoveNetworkRequest{Network: networkID})
	return err
}

func bridgeSpec(n *clusterpb.NetworkSpec) *standalonepb.BridgeSpec {
	out := &standalonepb.BridgeSpec{
		Name: n.GetName(), Labels: n.GetLabels(), Options: n.GetOptions(), Ipv4: n.Ipv4, Ipv6: spec.HasIPv6(n),
		Internal: n.GetInternal(), Attachable: n.GetAttachable(),
	}
	for _, s := range n.GetSubnets() {
		subnet := &standalonepb.Subnet{Subnet: s.GetSubnet(), Range: s.GetRange(), Reserved: make(map[string]string)}
		for addr, name := range s.GetReserved() {
			if name == docker.Gateway {
				subnet.Gateway = addr
			} else {
				subnet.Reserved[name] = addr
			}
		}
		out.Subnets = append(out.Subnets, subnet)
	}
	return out
}

// bridgeNetwork converts a bridge to a Network. The bridge's containers are counted as the network's tasks.
func bridgeNetwork(b *standalonepb.Bridge) Network {
	s := b.GetSpec()
	n := &clusterpb.Network{Id: b.GetId(), CreatedAt: b.GetCreatedAt(), Spec: &clusterpb.NetworkSpec{
		Name: s.GetName(), Labels: s.GetLabels(), Options: s.GetOptions(), Internal: s.GetInternal(), Attachable: s.GetAttachable(), Local: true,
	}}
	for _, subnet := range b.GetSubnets() {
		reserved := map[string]string{subnet.GetGateway(): docker.Gateway}
		for name, addr := range subnet.GetReserved() {
			reserved[addr] = name
		}
		n.Subnets = append(n.Subnets, subnet.GetSubnet())
		n.Spec.Subnets = append(n.Spec.Subnets, &clusterpb.SubnetSpec{Subnet: subnet.GetSubnet(), Range: subnet.GetRange(), Reserved: reserved})
	}
	return Network{NetworkView: &controlpb.NetworkView{Network: n, Tasks: uint32(len(b.GetMembers()))}, Bridge: b, Members: b.GetMembers()}
}

// Docker returns the network in Docker's shape, with the standalone containers in it.
func (n Network) Docker() docker.Network {
	out := decode.ShowNetwork(n.GetNetwork())
	if n.Bridge != nil {
		out.IPAM.Options = n.Bridge.GetSpec().GetIpamOptions()
	}
	for _, m := range n.Members {
		e := mobynetwork.EndpointResource{Name: m.GetContainerName(), EndpointID: m.GetEndpoint().GetId()}
		_ = e.MacAddress.UnmarshalText([]byte(m.GetEndpoint().GetMacAddress())) // the node has validated it
		for _, text := range m.GetEndpoint().GetAddresses() {
			if addr, _ := netip.ParsePrefix(text); addr.Addr().Is4() {
				e.IPv4Address = addr
			} else {
				e.IPv6Address = addr
			}
		}
		out.Containers[m.GetContainerId()] = e
	}
	return out
}
