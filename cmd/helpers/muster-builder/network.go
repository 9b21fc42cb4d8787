package main

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/containerd/containerd/v2/pkg/oci"
	resourcetypes "github.com/moby/buildkit/executor/resources/types"
	"github.com/moby/buildkit/solver/pb"
	"github.com/moby/buildkit/util/network"
	"github.com/opencontainers/runtime-spec/specs-go"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

const (
	// nameServer is the address of the node's resolver in a leased namespace.
	nameServer = "127.0.0.11"
	resolvConf = "/etc/resolv.conf"
	// spareNamespaces is how many namespaces are kept for later steps. Creating one takes longer than a short step.
	spareNamespaces = 4
)

func newNetworks(daemon grpc.ClientConnInterface) map[pb.NetMode]network.Provider {
	return map[pb.NetMode]network.Provider{
		pb.NetMode_UNSET: &bridgeNetwork{bridges: standalonepb.NewBridgeServiceClient(daemon), spare: make(chan *leasedNamespace, spareNamespaces)},
		pb.NetMode_HOST:  hostNetwork{},
		pb.NetMode_NONE:  network.NewNoneProvider(),
	}
}

// bridgeGateway returns the host's address on the default bridge, or the zero value if it is unknown. Only
// host-gateway needs it.
func bridgeGateway(ctx context.Context, daemon grpc.ClientConnInterface) netip.Addr {
	resp, _ := standalonepb.NewBridgeServiceClient(daemon).GetBridge(ctx, &standalonepb.GetBridgeRequest{Bridge: "bridge"})
	for _, subnet := range resp.GetBridge().GetSubnets() {
		if addr, err := netip.ParseAddr(subnet.GetGateway()); err == nil && addr.Is4() {
			return addr
		}
	}
	return netip.Addr{}
}

// bridgeNetwork gives each step a namespace on the default bridge. A step cannot reconfigure its namespace, so a later
// step can use it again.
type bridgeNetwork struct {
	bridges standalonepb.BridgeServiceClient
	spare   chan *leasedNamespace
}

// New implements network.Provider.
func (b *bridgeNetwork) New(ctx context.Context, _ string, _ network.NamespaceOptions) (network.Namespace, error) {
	select {
	case ns := <-b.spare:
		return ns, nil
	default:
	}
	lease, release := context.WithCancel(context.WithoutCancel(ctx))
	stream, err := b.bridges.LeaseNamespace(lease, &standalonepb.LeaseNamespaceRequest{})
	var resp *standalonepb.LeaseNamespaceResponse
	if err == nil {
		resp, err = stream.Recv()
	}
	if err != nil {
		release()
		return nil, fmt.Errorf("connect the step to the default bridge: %s", status.Convert(err).Message())
	}
	return &leasedNamespace{path: resp.GetNetns(), release: release, spare: b.spare}, nil
}

// Close implements network.Provider. The leases end with the process.
func (*bridgeNetwork) Close() error { return nil }

type leasedNamespace struct {
	unmetered
	path    string
	release context.CancelFunc
	spare   chan<- *leasedNamespace
}

// Set implements network.Namespace.
func (ns *leasedNamespace) Set(s *specs.Spec) error {
	return oci.WithLinuxNamespace(specs.LinuxNamespace{Type: specs.NetworkNamespace, Path: ns.path})(nil, nil, nil, s)
}

// Close implements network.Namespace.
func (ns *leasedNamespace) Close() error {
	select {
	case ns.spare <- ns:
	default:
		ns.release()
	}
	return nil
}

// hostNetwork is the provider and the namespace for --network host.
type hostNetwork struct{ unmetered }

// New implements network.Provider.
func (h hostNetwork) New(context.Context, string, network.NamespaceOptions) (network.Namespace, error) {
	return h, nil
}

// Set implements network.Namespace. It also selects the host's name servers, because the node's resolver does not
// listen in the host's namespace.
func (hostNetwork) Set(s *specs.Spec) error {
	for i, m := range s.Mounts {
		if m.Destination == resolvConf {
			s.Mounts[i].Source = resolvConf
			break // a later mount is the step's own
		}
	}
	return oci.WithHostNamespace(specs.NetworkNamespace)(nil, nil, nil, s)
}

// Close implements network.Provider and network.Namespace.
func (hostNetwork) Close() error { return nil }

// unmetered is a namespace without traffic statistics.
type unmetered struct{}

// Sample implements network.Namespace.
func (unmetered) Sample() (*resourcetypes.NetworkSample, error) { return nil, nil } //nolint:nilnil // BuildKit's "no sample"
