package bridge

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/ingress/ruleset"
)

// admission records the last call of [ingress.AdmitBridges].
type admission struct {
	mu      sync.Mutex // locked before Manager.mu
	bridges []ruleset.Bridge
	failed  bool
}

// admit exempts the bridges from the rules of Docker and VPNs, if the bridges have changed or verify is set. A failure
// does not keep containers from starting, because most hosts need no exemption. m.mu must not be held.
func (m *Manager) admit(verify bool) {
	a := &m.admission
	a.mu.Lock()
	defer a.mu.Unlock()
	m.mu.Lock()
	networks := m.activeNetworks()
	m.mu.Unlock()
	bridges := append(planBridges(networks, false), planBridges(networks, true)...)
	if !verify && slices.Equal(bridges, a.bridges) {
		return
	}
	err := ingress.AdmitBridges(&m.Prober.probe, bridges)
	if err != nil && !a.failed {
		m.cfg.Log.Warn("cannot update the host's rules for the bridge networks", "err", err)
	}
	a.bridges, a.failed = bridges, err != nil
}

// updatePerimeter reads the host's devices if a port is published on the address of one of them.
func (m *Manager) updatePerimeter() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.sandboxes {
		if slices.ContainsFunc(s.ports, func(b *binding) bool { return b.hostIP.IsGlobalUnicast() }) {
			perimeter, err := ingress.HostPerimeter()
			if err == nil {
				m.perimeter = perimeter
			}
			return err
		}
	}
	return nil
}

// restoreRoutes restores the routes to the bridges if another program has deleted or replaced them.
func (m *Manager) restoreRoutes() (err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, n := range m.activeNetworks() {
		if link, _ := findBridge(n); link != nil && link.Attrs().Flags&net.FlagRunning != 0 {
			for _, s := range n.subnets {
				err = errors.Join(err, restoreRoute(link, s))
			}
		}
	}
	return err
}

func restoreRoute(link netlink.Link, s subnet) error {
	other := s.gateway.Next()
	if !s.isHost(other) {
		other = s.gateway.Prev()
	}
	if found, _ := netlink.RouteGet(other.AsSlice()); len(found) == 1 && found[0].LinkIndex == link.Attrs().Index {
		return nil
	}
	// Use the attributes of the route that the kernel creates for an address.
	route := &netlink.Route{LinkIndex: link.Attrs().Index, Dst: staticAddr(s.prefix).IPNet, Protocol: unix.RTPROT_KERNEL, Priority: 256}
	if other.Is4() {
		route.Scope, route.Src, route.Priority = netlink.SCOPE_LINK, s.gateway.AsSlice(), 0
	}
	if err := netlink.RouteReplace(route); err != nil {
		return fmt.Errorf("restore the route to %s: %w", s.prefix, err)
	}
	return nil
}

// Diverted is [ingress.Diverted] for the node's tasks and containers.
func (m *Manager) Diverted(context.Context) error {
	var bridges []ingress.Bridge
	m.mu.Lock()
	for _, n := range m.activeNetworks() {
		b := ingress.Bridge{Device: n.device}
		for _, s := range m.users(n) {
			b.Addrs = append(b.Addrs, s.in(n.id).hostAddrs()...)
		}
		slices.SortFunc(b.Addrs, netip.Addr.Compare)
		bridges = append(bridges, b)
	}
	m.mu.Unlock()
	return ingress.Diverted(bridges)
}
