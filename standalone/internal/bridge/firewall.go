package bridge

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/conntrack"
	"github.com/muster/muster/ingress/ruleset"
	"github.com/muster/muster/internal/host/sysctl"
)

// planBridges returns the networks' bridges in one address family.
func planBridges(networks []*network, v6 bool) (bridges []ruleset.Bridge) {
	for _, n := range networks {
		for _, s := range n.subnets {
			if s.gateway.Is6() == v6 {
				bridges = append(bridges, ruleset.Bridge{Device: n.device, Subnet: s.prefix, Internal: n.internal, Isolated: !n.icc, Masquerade: n.masquerade})
			}
		}
	}
	return bridges
}

// planTable returns the nftables table of an address family, or nil if no network has that family.
func planTable(family nftables.TableFamily, networks []*network, sandboxes map[string]*sandbox, perimeter ruleset.Perimeter) *ruleset.Table {
	v6 := family == nftables.TableFamilyIPv6
	bridges := planBridges(networks, v6)
	if len(bridges) == 0 {
		return nil
	}
	var forwards []ruleset.Forward
	for _, s := range sandboxes {
		if len(s.ports) == 0 {
			continue
		}
		addr := s.gateway(v6).addr(v6)
		for _, b := range s.ports {
			if host := b.host(v6); host.IsValid() && addr.IsValid() {
				forwards = append(forwards, ruleset.Forward{Protocol: ipProtocol(b.protocol), Host: host, Target: netip.AddrPortFrom(addr, b.target)})
			}
		}
	}
	t := ruleset.NewBridges(family, bridges, forwards)
	for _, f := range forwards {
		perimeter.Shield(t, f.Protocol, f.Host)
	}
	return t
}

// firewall keeps the nftables table of one family equal to a plan.
type firewall struct {
	id   ruleset.ID
	plan func() *ruleset.Table

	mu sync.Mutex
	// applied is the table that was last applied. It matches the kernel unless another program has changed the kernel's
	// table. nil means no table.
	applied *ruleset.Table
}

// sync applies the current plan. It reads the kernel's table only after an error, because a read opens a netlink
// socket, and closing that socket can wait for RCU.
func (f *firewall) sync() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.apply() == nil {
		return nil
	}
	return f.resync()
}

// verify repairs the table if it differs from the plan, and reports whether it made a repair. It locks f.mu only if a
// change may be needed, so a check of an intact table does not block sync.
func (f *firewall) verify() (repaired bool, err error) {
	want := f.plan()
	if want == nil {
		return false, f.sync()
	}
	if have, err := ruleset.Read(f.id); err == nil && ruleset.Diff(have, want).Len() == 0 {
		return false, nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	expected := f.applied
	if f.applied, err = ruleset.Read(f.id); err != nil {
		f.applied = expected
		return false, err
	}
	return expected != nil && ruleset.Diff(f.applied, expected).Len() > 0, f.apply()
}

// adopt takes over an earlier daemon's table and applies the current plan to it.
func (f *firewall) adopt() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.resync()
}

// resync reads the kernel's table and applies the plan. f.mu must be held.
func (f *firewall) resync() error {
	have, err := ruleset.Read(f.id)
	if err != nil {
		return err
	}
	f.applied = have
	return f.apply()
}

// apply commits the difference between f.applied and the plan. f.mu must be held.
func (f *firewall) apply() (err error) {
	want := f.plan()
	if want != nil {
		err = ruleset.Apply(ruleset.Diff(f.applied, want), want)
	} else if f.applied != nil {
		err = ruleset.Remove(f.id)
	}
	if err == nil {
		f.applied = want
	}
	if want != nil {
		_ = sysctl.HalfClosedTimeout().Apply() // containers also work on a host whose sysctls are read-only
	}
	return err
}

// deleteFlows deletes the UDP and SCTP flows to host ports whose target has changed. Otherwise a busy flow, which never
// expires, would keep its old translation. For TCP flows, see deleteHalfClosed.
func deleteFlows(changed []*binding) error {
	byProtocol := make(map[byte][]*binding)
	for _, b := range changed {
		if protocol := ipProtocol(b.protocol); protocol != unix.IPPROTO_TCP {
			byProtocol[protocol] = append(byProtocol[protocol], b)
		}
	}
	if len(byProtocol) == 0 {
		return nil
	}
	isLocal, err := localAddrs()
	if err != nil {
		return err
	}
	for protocol, bindings := range byProtocol {
		err = errors.Join(err, deleteMatching(conntrack.Filter{Protocol: protocol}, func(f *conntrack.Flow) bool {
			called := f.Called.Addr()
			return isLocal(called) && slices.ContainsFunc(bindings, func(b *binding) bool {
				return b.number == f.Called.Port() && b.overlaps(netip.PrefixFrom(called, called.BitLen()))
			})
		}))
	}
	return err
}

// deleteHalfClosed deletes the half-closed TCP flows to the ports of a removed sandbox. For an hour, a new connection from
// the same client port would otherwise go to the sandbox's address.
func deleteHalfClosed(s *sandbox) error {
	if !slices.ContainsFunc(s.ports, func(b *binding) bool { return ipProtocol(b.protocol) == unix.IPPROTO_TCP }) {
		return nil
	}
	targets := s.targets()
	servers := slices.DeleteFunc(targets[:], func(a netip.Addr) bool { return !a.IsValid() })
	return deleteMatching(conntrack.Filter{Protocol: unix.IPPROTO_TCP, Servers: servers}, func(f *conntrack.Flow) bool {
		return f.TCPState > conntrack.TCPEstablished && f.TCPState <= conntrack.TCPCloseWait
	})
}

func deleteMatching(filter conntrack.Filter, isStale func(*conntrack.Flow) bool) error {
	conn, err := conntrack.Dial()
	if err != nil {
		return err
	}
	// Close in the background, because after an nftables change, Close waits for an RCU grace period.
	defer func() { go conn.Close() }()
	var stale []conntrack.Flow
	err = conn.Each(filter, func(f *conntrack.Flow) {
		if isStale(f) {
			stale = append(stale, f.Keep())
		}
	})
	for _, f := range stale {
		if deleteErr := conn.Delete(f); !errors.Is(deleteErr, unix.ENOENT) {
			err = errors.Join(err, deleteErr)
		}
	}
	return err
}

// localAddrs returns a function that reports whether an address belongs to the host.
func localAddrs() (func(netip.Addr) bool, error) {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return nil, fmt.Errorf("list the host's addresses: %w", err)
	}
	local := make(map[netip.Addr]bool)
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			local[p.Addr()] = true
		}
	}
	return func(a netip.Addr) bool { return local[a] || a.IsLoopback() }, nil
}
