package main

import (
	"context"
	"encoding/hex"
	"fmt"
	"net/netip"
	"strings"

	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/moby/buildkit/executor"
	resourcetypes "github.com/moby/buildkit/executor/resources/types"
	"github.com/moby/buildkit/solver/pb"
	"github.com/moby/buildkit/util/network"
	"github.com/opencontainers/runtime-spec/specs-go"
	"google.golang.org/grpc"

	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

const (
	// nameServer is the address of the node's resolver inside a network namespace that the builder has leased from the
	// daemon.
	nameServer    = "127.0.0.11"
	resolvConf    = "/etc/resolv.conf"
	networkSuffix = ".network.invalid"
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

// bridgeGateway returns the host's address on the default bridge, or the zero value if it is unknown. The address is
// needed only for --add-host NAME:host-gateway.
func bridgeGateway(ctx context.Context, daemon grpc.ClientConnInterface) netip.Addr {
	resp, _ := standalonepb.NewBridgeServiceClient(daemon).GetBridge(ctx, &standalonepb.GetBridgeRequest{Bridge: "bridge"})
	for _, subnet := range resp.GetBridge().GetSubnets() {
		if addr, err := netip.ParseAddr(subnet.GetGateway()); err == nil && addr.Is4() {
			return addr
		}
	}
	return netip.Addr{}
}

// networkKey is the context key for the name of a step's network. The empty name selects the default bridge.
type networkKey struct{}

// networkHost encodes the name of a network as an additional host. BuildKit has no attribute for a network, and
// additional hosts reach the executor without changing a step's cache key.
func networkHost(name string) string {
	return hex.EncodeToString([]byte(name)) + networkSuffix + "=0.0.0.0"
}

// cutNetwork separates the entry that networkHost created from the other hosts.
func cutNetwork(hosts []executor.HostIP) (name string, others []executor.HostIP) {
	for _, h := range hosts {
		encoded, ok := strings.CutSuffix(h.Host, networkSuffix)
		if decoded, err := hex.DecodeString(encoded); ok && err == nil {
			name = string(decoded)
		} else {
			others = append(others, h)
		}
	}
	return name, others
}

// bridgeNetwork gives each step a namespace on the default bridge. A step cannot reconfigure its namespace, so a later
// step can reuse the namespace.
type bridgeNetwork struct {
	bridges standalonepb.BridgeServiceClient
	spare   chan *leasedNamespace
}

// New implements network.Provider.
func (b *bridgeNetwork) New(ctx context.Context, _ string, _ network.NamespaceOptions) (network.Namespace, error) {
	name, _ := ctx.Value(networkKey{}).(string)
	spare := b.spare
	if name != "" {
		// Do not keep spare namespaces in a named network, because they would prevent its removal.
		spare = nil
	}
	select {
	case ns := <-spare:
		return ns, nil
	default:
	}
	lease, release := context.WithCancel(context.WithoutCancel(ctx))
	stream, err := b.bridges.LeaseNamespace(lease, &standalonepb.LeaseNamespaceRequest{Network: name})
	var resp *standalonepb.LeaseNamespaceResponse
	if err == nil {
		resp, err = stream.Recv()
	}
	if err != nil {
		release()
		return nil, fmt.Errorf("connect the step to its network: %w", plain(err))
	}
	return &leasedNamespace{path: resp.GetNetns(), release: release, spare: spare}, nil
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
			break // a later mount at this path was requested by the step itself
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
