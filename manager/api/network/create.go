package network

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/cidr"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/manager/allocator/ipam"
	"github.com/muster/muster/manager/api/lookup"
	"github.com/muster/muster/manager/api/once"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/network"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// CreateNetwork stores a new network. It allocates any subnet that the request does not specify, and allocates again if
// another network takes that subnet first.
func (s *Server) CreateNetwork(ctx context.Context, r *controlpb.CreateNetworkRequest) (*controlpb.CreateNetworkResponse, error) {
	n, err := once.Write[*clusterpb.Network]{
		Decide: func(st *state.State) (*raftpb.Change, error) {
			create, err := Creation(st, r.GetSpec())
			if err == nil {
				create.DockerForm = r.GetDockerForm()
			}
			return state.CreateNetwork(create), err
		},
		Answer: lookup.Network,
	}.Do(ctx, s.Store)
	if err != nil {
		return nil, err
	}
	return &controlpb.CreateNetworkResponse{Network: n}, nil
}

// Creation validates the spec of a new network and returns the change that creates it, with an ID
// and subnets.
func Creation(st *state.State, want *clusterpb.NetworkSpec) (*raftpb.CreateNetwork, error) {
	if err := spec.ValidateNetwork(want); err != nil {
		return nil, err
	}
	// Allow a dot only from state format 3 on. Older managers would reject services that use such a network.
	if strings.Contains(want.GetName(), ".") {
		if err := feature.DottedNetworkNames.Require(st.Cluster(), "a dot in the name of a network"); err != nil {
			return nil, err
		}
	}
	if err := checkMTU(st, want); err != nil {
		return nil, err
	}
	n := &clusterpb.Network{Id: id.New(), Spec: want}
	if want.GetIngress() {
		n.Id = network.Ingress
	}
	var err error
	if n.Subnets, err = subnetsFor(st, n); err != nil {
		return nil, err
	}
	return &raftpb.CreateNetwork{Id: n.GetId(), Spec: want, Subnets: n.GetSubnets()}, checkIngressCapacity(st, n)
}

// checkMTU rejects an MTU that exceeds the limit of at least one node.
func checkMTU(st *state.State, n *clusterpb.NetworkSpec) error {
	mtu := network.MTU(n.GetOptions())
	ports, _ := st.Network(network.Ingress)
	encrypted := network.IsEncrypted(n) || ports.GetEncrypted() && !n.GetIngress()
	for node := range st.Nodes() {
		d := node.GetDescription()
		most, qualifier := d.GetMtu(), ""
		if encrypted {
			most, qualifier = d.GetEncryptedMtu(), " with encryption"
		}
		if most != 0 && mtu > most {
			return fmt.Errorf("network %s: MTU of %d bytes is too large: node %s supports at most %d%s: %w",
				n.GetName(), mtu, d.GetHostname(), most, qualifier, errdefs.ErrInvalidArgument)
		}
	}
	return nil
}

// checkIngressCapacity rejects an ingress network that is too small for the existing tasks. Each
// task's replacement needs an address in the new network.
func checkIngressCapacity(st *state.State, n *clusterpb.Network) error {
	tasks, capacity := 0, network.HostsOf(n).Len()
	if n.GetId() == network.Ingress {
		for range st.TasksIn(network.Ingress) {
			tasks++
		}
	}
	if tasks > capacity {
		return fmt.Errorf("network %s: there is room for %d tasks in %s, but there are %d, and every task needs an address in the ingress network: %w",
			n.GetSpec().GetName(), capacity, strings.Join(n.GetSubnets(), " and "), tasks, errdefs.ErrInvalidArgument)
	}
	return nil
}

// subnetsFor returns the subnets of a new network, IPv4 first. It uses the requested subnets, or
// else free subnets from the cluster's pools.
func subnetsFor(st *state.State, next *clusterpb.Network) (subnets []string, err error) {
	u, n := usesOf(st, next.GetId()), next.GetSpec()
	v4, v6 := spec.AddrPools(st.Cluster())
	// The Kubernetes pod network is sized like the ingress network, because the pods of all namespaces share it.
	if n.GetIngress() || kubename.Owner(n.GetLabels()) != "" {
		v4 = ipam.ForIngress(v4)
	}
	for _, family := range []struct {
		has, is4 bool
		pools    []*clusterpb.AddrPool
	}{{spec.HasIPv4(n), true, v4}, {spec.HasIPv6(n), false, v6}} {
		if !family.has {
			continue
		}
		subnet := requestedSubnet(n, family.is4)
		if subnet.IsValid() {
			err = u.check(subnet)
		} else {
			subnet, err = ipam.FreeSubnetBeside(family.pools, u.networks(), u.hosts(), u.routes)
		}
		if err != nil {
			return nil, fmt.Errorf("network %s: %w", n.GetName(), err)
		}
		subnets = append(subnets, subnet.String())
	}
	return subnets, nil
}

// requestedSubnet returns the requested subnet of an address family, if any.
func requestedSubnet(n *clusterpb.NetworkSpec, is4 bool) netip.Prefix {
	for _, s := range n.GetSubnets() {
		if p, err := netip.ParsePrefix(s.GetSubnet()); err == nil && p.Addr().Is4() == is4 {
			return p
		}
	}
	return netip.Prefix{}
}

// uses lists the prefixes in use, each with its owner.
type uses struct {
	ofNetworks, ofHosts []use
	// routes are the destinations of the nodes' routes. Only automatic allocation avoids them.
	routes []netip.Prefix
}

type use struct {
	prefix netip.Prefix
	by     string
}

// usesOf returns the prefixes in use. It omits the subnets of the network with ID exceptID, so that
// a re-created ingress network can keep its subnets.
func usesOf(st *state.State, exceptID string) (u uses) {
	for n := range st.Networks() {
		for _, text := range network.Subnets(n) {
			if p, err := netip.ParsePrefix(text); err == nil && n.GetId() != exceptID {
				u.ofNetworks = append(u.ofNetworks, use{p, "network " + n.GetSpec().GetName() + describeLeftoverUse(n, text)})
			}
		}
	}
	for n := range st.Nodes() {
		u.ofHosts = append(u.ofHosts, usedBy(n)...)
		u.routes = append(u.routes, cidr.ParseAll(n.GetDescription().GetRoutes())...)
	}
	return u
}

// describeLeftoverUse explains why a subnet is still in use. It is needed when the subnet's network no longer appears
// in the network list.
func describeLeftoverUse(n *clusterpb.Network, subnet string) string {
	switch {
	case !slices.Contains(n.GetSubnets(), subnet):
		return ", which tasks use until they are replaced (service update --force)"
	case n.GetRemoved():
		return ", which tasks use for external access until another network is created with --ingress"
	}
	return ""
}

func usedBy(n *clusterpb.Node) (list []use) {
	for _, p := range hostPrefixes(n.GetDescription()) {
		list = append(list, use{p, "node " + n.GetDescription().GetHostname()})
	}
	return list
}

// hostPrefixes returns the host networks of a node, plus the node's addresses that are outside of those networks.
func hostPrefixes(d *clusterpb.NodeDescription) []netip.Prefix {
	list := cidr.ParseAll(d.GetNetworks())
	for _, text := range append([]string{d.GetDataAddr()}, d.GetAddresses()...) {
		a, err := netip.ParseAddr(text)
		if err == nil && !slices.ContainsFunc(list, func(p netip.Prefix) bool { return p.Contains(a) }) {
			list = append(list, netip.PrefixFrom(a, a.BitLen()))
		}
	}
	return list
}

func (u uses) networks() []netip.Prefix { return prefixes(u.ofNetworks) }
func (u uses) hosts() []netip.Prefix    { return prefixes(u.ofHosts) }

func prefixes(list []use) (all []netip.Prefix) {
	for _, u := range list {
		all = append(all, u.prefix)
	}
	return all
}

// check rejects a subnet that overlaps a prefix in use, because tasks could reach only one of the
// two.
func (u uses) check(subnet netip.Prefix) error {
	for _, list := range [][]use{u.ofNetworks, u.ofHosts} {
		for _, other := range list {
			if other.prefix.Overlaps(subnet) {
				return fmt.Errorf("subnet %s overlaps %s of %s: %w", subnet, other.prefix, other.by, errdefs.ErrAlreadyExists)
			}
		}
	}
	return nil
}
