package founding

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/manager/ca"
	"github.com/muster/muster/manager/gossipkeys"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/jointoken"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/oidc"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/unlockkey"
	"github.com/muster/muster/raftstore/state"
)

// Request holds the options for a new cluster.
type Request struct {
	// Spec of the cluster; nil is the default.
	Spec *clusterpb.ClusterSpec
	// AddrPools and SubnetBits define the pools from which subnets are allocated; see
	// [spec.NewAddrPools].
	AddrPools  []string
	SubnetBits uint32
	// DataPathPort is the UDP port of the overlay, 1024 to 49151; 0 is
	// [spec.DefaultDataPathPort].
	DataPathPort uint32
	// EncryptDataPath encrypts the ingress network, and therefore all traffic between nodes.
	EncryptDataPath bool

	// ControlAddr is the HOST:PORT at which other nodes reach the first manager.
	ControlAddr string
	// Availability of the first manager.
	Availability clusterpb.NodeSpec_Availability
	// InUse lists the networks of the first manager's host. Task addresses must not be allocated from them.
	InUse []netip.Prefix
	// Routed lists the networks that the host has routes to; see ipam.FreeSubnetBeside.
	Routed []netip.Prefix
}

// Founding is the initial state of a new cluster.
type Founding struct {
	// Credentials of the first manager.
	Credentials *mtls.Credentials
	Cluster     *raftpb.CreateCluster
	// Network is the ingress network.
	Network *raftpb.CreateNetwork
	Node    *raftpb.PutNode
}

// New computes the initial state of a cluster. IDs, keys and secrets are random. It returns
// ErrInvalidArgument for an invalid request, and ErrResourceExhausted if the networks in use leave
// no free subnet in the pool.
func New(ctx context.Context, r Request) (*Founding, error) {
	clusterSpec := cmp.Or(proto.CloneOf(r.Spec), new(clusterpb.ClusterSpec))
	if err := cmp.Or(spec.ValidateCluster(clusterSpec), oidc.Validate(clusterSpec.GetOidc())); err != nil {
		return nil, err
	}
	clusterID, nodeID := id.New(), id.New()
	pools, err := spec.NewAddrPools(r.AddrPools, r.SubnetBits)
	if err != nil {
		return nil, err
	}
	v4, v6 := spec.AddrPools(&clusterpb.Cluster{Id: clusterID, AddrPools: pools})
	subnets, err := ingressSubnets(v4, v6, r.InUse, r.Routed)
	if err != nil {
		return nil, err
	}
	port, err := dataPathPort(r.DataPathPort)
	if err != nil {
		return nil, err
	}
	rootCert, rootKey, err := ca.FirstRoot(clusterID, clusterSpec)
	if err != nil {
		return nil, err
	}
	authority := ca.AuthorityOf(&clusterpb.Cluster{Id: clusterID, Spec: clusterSpec, RootCa: rootCert}, &clusterpb.ClusterSecrets{RootCaKey: rootKey})
	credentials, err := authority.Issue(ctx, nodeID, clusterpb.NodeRole_NODE_ROLE_MANAGER)
	if err != nil {
		return nil, fmt.Errorf("create this node's certificate: %w", err)
	}
	return &Founding{
		Credentials: credentials,
		Cluster: &raftpb.CreateCluster{
			Id:            clusterID,
			Format:        format.Newest,
			Spec:          clusterSpec,
			RootCa:        rootCert,
			RootCaKey:     rootKey,
			DataPathPort:  port,
			WorkerSecret:  jointoken.NewSecret(),
			ManagerSecret: jointoken.NewSecret(),
			UnlockKey:     firstUnlockKey(clusterSpec),
			GossipKeys:    gossipkeys.First(),
			AddrPools:     slices.Concat(v4, v6),
		},
		Network: &raftpb.CreateNetwork{
			Id: network.Ingress, Spec: ingressSpec(r.EncryptDataPath), Subnets: subnets,
		},
		Node: &raftpb.PutNode{
			Id:       nodeID,
			Role:     clusterpb.NodeRole_NODE_ROLE_MANAGER,
			RaftAddr: r.ControlAddr,
			Spec:     &clusterpb.NodeSpec{Availability: r.Availability},
		},
	}, nil
}

func ingressSpec(encrypted bool) *clusterpb.NetworkSpec {
	s := &clusterpb.NetworkSpec{Name: network.Ingress, Ipv6: true, Ingress: true}
	if encrypted {
		s.Options = map[string]string{network.Encrypted: ""}
	}
	return s
}

// Changes returns the changes that create the cluster in an empty state.
func (f *Founding) Changes() []*raftpb.Change {
	return []*raftpb.Change{state.CreateCluster(f.Cluster), state.CreateNetwork(f.Network), state.PutNode(f.Node)}
}

func firstUnlockKey(s *clusterpb.ClusterSpec) string {
	if !s.GetAutolock() {
		return ""
	}
	return unlockkey.New()
}

// UnlockKey returns the new cluster's unlock key, or "" without autolock.
func (f *Founding) UnlockKey() string { return f.Cluster.GetUnlockKey() }
