package catalog

import (
	"cmp"
	"context"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// daemon stores at most one network in the cluster and one bridge on the node.
type daemon struct {
	controlpb.NetworkServiceClient
	standalonepb.BridgeServiceClient

	errCluster, errNode error

	network *clusterpb.Network
	bridge  *standalonepb.Bridge
}

func (d *daemon) networks() Networks { return Networks{cluster: d, bridges: d} }

func (d *daemon) ListNetworks(context.Context, *controlpb.ListNetworksRequest, ...grpc.CallOption) (*controlpb.ListNetworksResponse, error) {
	return &controlpb.ListNetworksResponse{Networks: []*controlpb.NetworkView{{Network: d.network}}}, nil
}

func (d *daemon) GetNetwork(_ context.Context, r *controlpb.GetNetworkRequest, _ ...grpc.CallOption) (*controlpb.GetNetworkResponse, error) {
	if ref := r.GetNetwork(); ref != d.network.GetId() && ref != d.network.GetSpec().GetName() {
		return nil, cmp.Or[error](d.errCluster, errdefs.ErrNotFound)
	}
	return &controlpb.GetNetworkResponse{Network: d.network}, nil
}

func (d *daemon) CreateNetwork(_ context.Context, r *controlpb.CreateNetworkRequest, _ ...grpc.CallOption) (*controlpb.CreateNetworkResponse, error) {
	if d.errCluster == nil {
		d.network = &clusterpb.Network{Id: id.New(), Spec: r.GetSpec()}
	}
	return &controlpb.CreateNetworkResponse{Network: d.network}, d.errCluster
}

func (d *daemon) RemoveNetwork(context.Context, *controlpb.RemoveNetworkRequest, ...grpc.CallOption) (*controlpb.RemoveNetworkResponse, error) {
	d.network = nil
	return nil, nil
}

func (d *daemon) ListBridges(context.Context, *standalonepb.ListBridgesRequest, ...grpc.CallOption) (*standalonepb.ListBridgesResponse, error) {
	return &standalonepb.ListBridgesResponse{Bridges: []*standalonepb.Bridge{d.bridge}}, nil
}

func (d *daemon) GetBridge(_ context.Context, r *standalonepb.GetBridgeRequest, _ ...grpc.CallOption) (*standalonepb.GetBridgeResponse, error) {
	if ref := r.GetBridge(); !strings.HasPrefix(d.bridge.GetId(), ref) && ref != d.bridge.GetSpec().GetName() {
		return nil, cmp.Or[error](d.errNode, errdefs.ErrNotFound)
	}
	return &standalonepb.GetBridgeResponse{Bridge: d.bridge}, nil
}

func (d *daemon) CreateBridge(_ context.Context, r *standalonepb.CreateBridgeRequest, _ ...grpc.CallOption) (*standalonepb.CreateBridgeResponse, error) {
	if d.bridge != nil {
		return nil, errdefs.ErrAlreadyExists
	}
	d.bridge = &standalonepb.Bridge{Id: id.NewStandalone(), Spec: r.GetSpec()}
	return &standalonepb.CreateBridgeResponse{Bridge: d.bridge}, nil
}

func (d *daemon) RemoveBridge(context.Context, *standalonepb.RemoveBridgeRequest, ...grpc.CallOption) (*standalonepb.RemoveBridgeResponse, error) {
	d.bridge = nil
	return nil, nil
}

// location returns where the network is stored: in the cluster, on the node, or both.
func (d *daemon) location() string {
	var sides []string
	if d.network != nil {
		sides = append(sides, "cluster")
	}
	if d.bridge != nil {
		sides = append(sides, "node")
	}
	return strings.Join(sides, " ")
}

func localNetwork(name string) *clusterpb.Network {
	return &clusterpb.Network{Id: id.New(), Spec: &clusterpb.NetworkSpec{Name: name, Local: true}}
}

func TestCreateChoosesNodeOrCluster(t *testing.T) {
	bridge, overlay := localNetwork("n").GetSpec(), &clusterpb.NetworkSpec{Name: "n"}
	project := map[string]string{composeLabel: "shop"}
	for name, tt := range map[string]struct {
		daemon  *daemon
		request NewNetwork
		want    string
		fails   bool
	}{
		"bridge on a manager":       {&daemon{}, NewNetwork{Spec: bridge}, "cluster", false},
		"scope local":               {&daemon{}, NewNetwork{Spec: bridge, Scope: docker.ScopeLocal}, "node", false},
		"bridge of Compose":         {&daemon{}, NewNetwork{Spec: &clusterpb.NetworkSpec{Name: "n", Local: true, Labels: project}}, "node", false},
		"overlay of Compose":        {&daemon{}, NewNetwork{Spec: &clusterpb.NetworkSpec{Name: "n", Labels: project}}, "cluster", false},
		"name with a dot":           {&daemon{}, NewNetwork{Spec: localNetwork("a.b").GetSpec()}, "cluster", false},
		"name valid only locally":   {&daemon{}, NewNetwork{Spec: localNetwork("a_").GetSpec()}, "node", false},
		"older state format":        {&daemon{errCluster: errdefs.ErrFailedPrecondition}, NewNetwork{Spec: localNetwork("a.b").GetSpec()}, "node", false},
		"no cluster":                {&daemon{errCluster: call.ErrNoCluster()}, NewNetwork{Spec: bridge}, "node", false},
		"overlay without a cluster": {&daemon{errCluster: call.ErrNoCluster()}, NewNetwork{Spec: overlay, Scope: docker.ScopeSwarm}, "", true},
		"bridge without a leader":   {&daemon{errCluster: call.ErrNoLeader()}, NewNetwork{Spec: bridge}, "node", false},
		"default without a leader":  {&daemon{errCluster: call.ErrNoLeader()}, NewNetwork{Spec: overlay}, "", true},
		"not an admin":              {&daemon{errNode: errdefs.ErrPermissionDenied}, NewNetwork{Spec: bridge, Scope: docker.ScopeLocal}, "cluster", false},
		"name taken in the cluster": {&daemon{network: localNetwork("n")}, NewNetwork{Spec: bridge, Scope: docker.ScopeLocal}, "cluster", true},
		"name taken on the node":    {&daemon{bridge: &standalonepb.Bridge{Spec: bridgeSpec(bridge)}}, NewNetwork{Spec: overlay}, "node", true},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := tt.daemon.networks().Create(t.Context(), tt.request)
			if got := tt.daemon.location(); got != tt.want || (err != nil) != tt.fails {
				t.Errorf("the network is in %q, error %v; want %q, failure %t", got, err, tt.want, tt.fails)
			}
		})
	}
}

func TestBridgeHidesClusterNetworkWithItsID(t *testing.T) {
	n := localNetwork("n")
	d := &daemon{network: n, bridge: &standalonepb.Bridge{Id: n.GetId()}}
	if all, err := d.networks().List(t.Context()); err != nil || len(all) != 1 || all[0].Bridge == nil {
		t.Errorf("List = %v, %v; want only the bridge", all, err)
	}
}

func TestNameBeatsPrefixOfBridge(t *testing.T) {
	d := &daemon{network: localNetwork("db"), bridge: &standalonepb.Bridge{Id: "db12"}}
	for ref, want := range map[string]string{"db": d.network.GetId(), "db1": "db12"} {
		if n, err := d.networks().Get(t.Context(), ref); err != nil || n.ID() != want {
			t.Errorf("Get(%s) = %s, %v; want %s", ref, n.ID(), err, want)
		}
	}
}

// TestFailedLookupRemovesNothing checks that a network of the cluster is not removed in place of a bridge.
func TestFailedLookupRemovesNothing(t *testing.T) {
	d := &daemon{errNode: errdefs.ErrUnavailable, network: &clusterpb.Network{Id: id.New(), Spec: &clusterpb.NetworkSpec{Name: "app"}}}
	if err := d.networks().Remove(t.Context(), "app"); !errdefs.IsUnavailable(err) || d.network == nil {
		t.Errorf("got %v, and the cluster has the network %v", err, d.network)
	}
}
