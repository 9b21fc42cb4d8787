// Package kernelnet detects missing networking features of the kernel. It tries each feature in a temporary network
// namespace, because a host need not have the kernel's configuration or its list of modules.
package kernelnet

import (
	"errors"
	"os"
	"slices"
	"sync"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/host/thread"
)

// Use is a part of muster that needs a feature.
type Use string

// The uses.
const (
	AllNetworks     Use = "container networks"
	ClusterNetworks Use = "cluster networks"
	BridgeNetworks  Use = "bridge networks and builds"
	StickySessions  Use = "sticky sessions"
	IPv6            Use = "IPv6 networks"
)

// Feature is a feature of the kernel.
type Feature struct {
	// Module is empty if the feature can only be built in.
	Module string
	// Option is the kernel's build option, without CONFIG_.
	Option string
	Use    Use
	try    func() error
}

// Features lists the features that muster uses, except for those with a fallback.
func Features() []Feature {
	const v4 = nftables.TableFamilyIPv4
	return []Feature{
		{"veth", "VETH", AllNetworks, addLink(&netlink.Veth{LinkAttrs: named("veth"), PeerName: "peer"})},
		{"bridge", "BRIDGE", BridgeNetworks, addLink(&netlink.Bridge{LinkAttrs: named("bridge")})},
		{"vxlan", "VXLAN", ClusterNetworks, addLink(&netlink.Vxlan{LinkAttrs: named("vxlan"), VxlanId: 1})},
		{"", "IP_MULTIPLE_TABLES", ClusterNetworks, listRules(unix.AF_INET)},
		{"nf_tables", "NF_TABLES", AllNetworks, listTables},
		{"nft_ct", "NFT_CT", AllNetworks, addRule(v4, &expr.Ct{Register: 1, Key: expr.CtKeySTATE})},
		{"nft_nat", "NFT_NAT", AllNetworks, addRule(v4, &expr.Immediate{Register: 1, Data: make([]byte, 4)}, &expr.NAT{Family: unix.NFPROTO_IPV4, RegAddrMin: 1})},
		{"nft_masq", "NFT_MASQ", AllNetworks, addRule(v4, &expr.Masq{})},
		{"nft_fib_ipv4", "NFT_FIB_IPV4", AllNetworks, addRule(v4, fib())},
		{"nft_reject_ipv4", "NFT_REJECT", AllNetworks, addRule(v4, &expr.Reject{})},
		{"nft_numgen", "NFT_NUMGEN", ClusterNetworks, addRule(v4, &expr.Numgen{Register: 1, Modulus: 2})},
		{"nft_hash", "NFT_HASH", StickySessions, addRule(v4, &expr.Hash{DestRegister: 1, Modulus: 2, Type: expr.HashTypeSym})},
	}
}

// MissingForIPv6 returns the features that the mesh would need to use the kernel's IPv6 stack. It returns nil if the
// kernel has no such stack. The result is constant, so that all tasks of a daemon get the same address families.
//
//nolint:gochecknoglobals // a property of the kernel
var MissingForIPv6 = sync.OnceValue(func() []Feature {
	if _, err := os.Stat("/proc/sys/net/ipv6"); err != nil {
		return nil
	}
	return Missing([]Feature{
		{"", "IPV6_MULTIPLE_TABLES", IPv6, listRules(unix.AF_INET6)},
		{"nft_fib_ipv6", "NFT_FIB_IPV6", IPv6, addRule(nftables.TableFamilyIPv6, fib())},
		{"nft_reject_ipv6", "NFT_REJECT_IPV6", IPv6, addRule(nftables.TableFamilyIPv6, &expr.Reject{})},
	})
})

// Missing returns the features that the kernel neither has nor can load. A feature that cannot be tested, for example
// for lack of privileges, counts as present.
func Missing(features []Feature) (missing []Feature) {
	absent := []error{unix.EOPNOTSUPP, unix.ENOENT, unix.EAFNOSUPPORT, unix.EPROTONOSUPPORT}
	_ = thread.Disposable(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		for _, f := range features {
			err := f.try()
			if slices.ContainsFunc(absent, func(errno error) bool { return errors.Is(err, errno) }) {
				missing = append(missing, f)
			}
		}
		return nil
	})
	return missing
}

func named(name string) netlink.LinkAttrs { return netlink.LinkAttrs{Name: name} }

func fib() expr.Any { return &expr.Fib{Register: 1, ResultADDRTYPE: true, FlagDADDR: true} }

func addLink(link netlink.Link) func() error { return func() error { return netlink.LinkAdd(link) } }

func listRules(family int) func() error {
	return func() error {
		_, err := netlink.RuleList(family)
		return err
	}
}

func listTables() error {
	_, err := new(nftables.Conn).ListTables()
	if errors.Is(err, unix.EINVAL) { // nfnetlink has no such subsystem
		return unix.EOPNOTSUPP
	}
	return err
}

func addRule(family nftables.TableFamily, exprs ...expr.Any) func() error {
	return func() error {
		if listTables() != nil {
			return nil //nolint:nilerr // nf_tables is reported instead of all its parts
		}
		var c nftables.Conn
		table := c.AddTable(&nftables.Table{Name: "probe", Family: family})
		chain := c.AddChain(&nftables.Chain{Name: "probe", Table: table})
		c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: exprs})
		return c.Flush()
	}
}
