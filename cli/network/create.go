package network

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/spec"
)

func newCreateCommand(env *command.Env) *cobra.Command {
	var (
		s         clusterpb.NetworkSpec
		requested subnets
	)
	cmd := &cobra.Command{
		Use:   "create [OPTIONS] NETWORK",
		Short: "Create a network",
		Long: "Create a network. Services attached to it can reach each other by name; other services cannot reach them. " +
			"On a node that is not a manager, or with --driver bridge and --scope local, the network is a bridge for that node's standalone containers.",
		Args: command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			s.Name = args[0]
			// A new ingress network serves IPv6 clients by default. This matches the ingress network that is created at
			// bootstrap.
			s.Ipv6 = s.GetIpv6() || s.GetIngress() && !cmd.Flags().Changed("ipv6")
			requested.anyDriver = !cmd.Flags().Changed("driver")
			return runCreate(cmd.Context(), env, &s, requested)
		},
	}
	fs := cmd.Flags()
	flags.Repeatable(flags.Var(fs, "subnet", "", "subnet in CIDR format, such as 10.1.0.0/24; at most one IPv4 and one IPv6 subnet (default allocated automatically)", flags.Subnet, flags.Append(&requested.prefixes)))
	flags.Repeatable(flags.Var(fs, "ip-range", "", "allocate addresses from this sub-range of a subnet", flags.Subnet, flags.Append(&requested.ranges)))
	flags.Repeatable(flags.Var(fs, "gateway", "", "gateway address to reserve in a subnet; outbound traffic does not use it", flags.IP, func(ip string) {
		requested.reserve("gateway", ip, docker.Gateway, ip)
	}))
	flags.Repeatable(flags.Var(fs, "aux-address", "", "auxiliary address to reserve in a subnet: NAME=IP", reservation, func(r [2]string) {
		requested.reserve("aux-address", r[0]+"="+r[1], r[0], r[1])
	}))
	flags.Default(flags.Switch(fs, "ipv4", "", "enable IPv4 address assignment", func(on bool) { s.Ipv4 = &on }), "true")
	flags.On(fs, &s.Ipv6, "ipv6", "", "enable IPv6 address assignment; implied by an IPv6 subnet or --ingress")
	flags.On(fs, &s.Attachable, "attachable", "", "allow attaching running tasks with \"muster network connect\"")
	flags.On(fs, &s.Ingress, "ingress", "", "create the ingress network for published ports, to replace a removed one")
	flags.On(fs, &s.Internal, "internal", "", "restrict external access: tasks can only reach each other")
	flags.Repeatable(flags.Var(fs, "label", "", "network label", flags.Label, func(kv [2]string) {
		if s.Labels == nil {
			s.Labels = make(map[string]string)
		}
		s.Labels[kv[0]] = kv[1]
	}))
	flags.Repeatable(flags.Var(fs, "opt", "o", "driver option as NAME[=VALUE]; supported: "+network.OptionNames(), flags.Label, func(kv [2]string) {
		if s.Options == nil {
			s.Options = make(map[string]string)
		}
		if o, known := network.OptionNamed(kv[0]); known {
			kv[0] = o.Name
		}
		s.Options[kv[0]] = kv[1]
	}))
	flags.Default(flags.Var(fs, "driver", "d", "network driver: overlay (spans all nodes) or bridge (local to each node)", driver, flags.Into(&s.Local)), docker.DriverOverlay)
	flags.Default(flags.Var(fs, "ipam-driver", "", "IP address management driver; the cluster assigns all addresses", ipamDriver, func(string) {}), "default")
	flags.Default(flags.Var(fs, "scope", "", "network scope: swarm for overlay, local for bridge (default set by the driver)", scope, flags.Into(&requested.scope)), "")
	return cmd
}

func runCreate(ctx context.Context, env *command.Env, s *clusterpb.NetworkSpec, requested subnets) (err error) {
	if is := docker.NetworkScope(&clusterpb.Network{Spec: s}); requested.scope != "" && requested.scope != is {
		return command.Misusef("--scope %s: a network with the driver %s has the scope %s", requested.scope, docker.NetworkDriver(&clusterpb.Network{Spec: s}), is)
	}
	if s.Subnets, err = requested.specs(); err != nil {
		return err
	}
	if !s.GetLocal() && !requested.anyDriver {
		requested.scope = docker.ScopeSwarm
	}
	// Ignore the error for a node-local (bridge) network, because ValidateNetwork's rules do not apply to a bridge.
	if err := spec.ValidateNetwork(s); err != nil && !s.GetLocal() {
		return err
	}
	conn, err := env.Control()
	if err != nil {
		return err
	}
	id, err := catalog.NewNetworks(conn).Create(ctx, catalog.NewNetwork{Spec: s, Scope: requested.scope})
	if err != nil {
		return err
	}
	fmt.Fprintln(env.Out, id)
	return nil
}

var (
	// driver parses a network driver name. The result is true for a node-local network.
	driver = flags.Kind[bool]{Name: "string", Parse: func(s string) (bool, error) {
		switch s {
		case docker.DriverOverlay, docker.DriverBridge:
			return s == docker.DriverBridge, nil
		case network.Host, network.None, "null":
			return false, command.Misusef("must be overlay or bridge; the networks host and none are predefined")
		case "macvlan", "ipvlan":
			return false, command.Misusef("must be overlay or bridge; %s is a Docker driver that muster does not support yet", s)
		}
		return false, command.Misusef("must be overlay or bridge")
	}}
	scope = flags.OneOf([]string{docker.ScopeSwarm, docker.ScopeLocal}, map[string]string{docker.ScopeSwarm: docker.ScopeSwarm, docker.ScopeLocal: docker.ScopeLocal})
	// There is only one IPAM driver. The flag exists because scripts specify it.
	ipamDriver = flags.OneOf([]string{"default"}, map[string]string{"default": "default"})
)

// reservation is NAME=IP.
var reservation = flags.Kind[[2]string]{Name: "name=ip", Parse: func(s string) ([2]string, error) {
	kv, err := flags.Pair.Parse(s)
	if err == nil {
		kv[1], err = flags.IP.Parse(kv[1])
	}
	if err != nil {
		return kv, command.Misusef("must be NAME=IP such as printer=10.1.0.9")
	}
	return kv, nil
}}

// subnets collects the values of the individual subnet flags, and the scope.
type subnets struct {
	scope            string
	anyDriver        bool // --driver is not set
	prefixes, ranges []netip.Prefix
	reserved         []reservedAddr
}

// reservedAddr is an address that a flag excludes from allocation.
type reservedAddr struct {
	flag, value string // as given on the command line
	name        string
	addr        netip.Addr
}

func (s *subnets) reserve(flag, value, name, ip string) {
	s.reserved = append(s.reserved, reservedAddr{flag, value, name, netip.MustParseAddr(ip)})
}

// specs assigns each range and address to the subnet that contains it.
func (s *subnets) specs() ([]*clusterpb.SubnetSpec, error) {
	var list []*clusterpb.SubnetSpec
	for _, p := range s.prefixes {
		list = append(list, &clusterpb.SubnetSpec{Subnet: p.String()})
	}
	in := func(flag, value string, addr netip.Addr) (*clusterpb.SubnetSpec, error) {
		for i, p := range s.prefixes {
			if p.Contains(addr) {
				return list[i], nil
			}
		}
		return nil, command.Misusef("--%s %q: is not in any --subnet", flag, value)
	}
	for _, r := range s.ranges {
		subnet, err := in("ip-range", r.String(), r.Addr())
		if err != nil {
			return nil, err
		}
		if subnet.GetRange() != "" {
			return nil, command.Misusef("--ip-range %q: %s already has the range %s", r, subnet.GetSubnet(), subnet.GetRange())
		}
		subnet.Range = r.String()
	}
	for _, r := range s.reserved {
		subnet, err := in(r.flag, r.value, r.addr)
		if err != nil {
			return nil, err
		}
		for addr, name := range subnet.GetReserved() {
			if name == r.name || addr == r.addr.String() {
				return nil, command.Misusef("--%s %q: subnet %s already reserves %s as %q", r.flag, r.value, subnet.GetSubnet(), addr, name)
			}
		}
		if subnet.Reserved == nil {
			subnet.Reserved = make(map[string]string)
		}
		subnet.Reserved[r.addr.String()] = r.name
	}
	return list, nil
}
