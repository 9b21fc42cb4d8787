package address

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/host/nodeaddr"
	"github.com/muster/muster/proto/spec"
)

// Host is the host network configuration that addresses are resolved against.
type Host struct {
	// Interfaces maps interface names to their addresses.
	Interfaces map[string][]netip.Addr
	// Near lists the networks that the host reaches without muster.
	Near []ingress.Nearby
	// Servers are the host's gateways and name servers.
	Servers []netip.Addr

	source func(to netip.Addr) netip.Addr // see routeSource; nil if the host has no routes
	// kernel is true if the host was read from this network namespace, whose UDP ports can be tested.
	kernel bool
	// tunnels is true if the devices of a data plane exist.
	tunnels bool
	// preferred is the default address; see [Host.Toward].
	preferred netip.Addr
}

// ThisHost reads the addresses of this network namespace.
func ThisHost() (Host, error) {
	h := Host{Interfaces: make(map[string][]netip.Addr), source: routeSource, kernel: true}
	ifs, err := net.Interfaces()
	if err != nil {
		return h, fmt.Errorf("list network interfaces: %w", err)
	}
	for _, i := range ifs {
		if ingress.IsTunnel(i.Name) {
			h.tunnels = true
			continue
		}
		// Skip the veths of tasks to save time: each call of Addrs lists the addresses of all devices.
		if ingress.IsTaskLink(i) {
			continue
		}
		// Skip the bridges of standalone containers, because each exists only while it has containers.
		if ingress.IsBridge(i.Name) {
			continue
		}
		addrs, err := i.Addrs()
		if err != nil {
			return h, fmt.Errorf("list addresses of %s: %w", i.Name, err)
		}
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				h.Interfaces[i.Name] = append(h.Interfaces[i.Name], p.Addr().Unmap())
			}
		}
	}
	around, err := ingress.HostSurroundings()
	h.Near, h.Servers = around.Networks, around.Servers
	return h, err
}

// advertised resolves IP|INTERFACE[:PORT]. An empty string selects the host's default address. port is the default
// port.
func (h Host) advertised(s string, port uint16) (netip.AddrPort, error) {
	if s == "" {
		addr, err := h.onlyAddress()
		return netip.AddrPortFrom(addr, port), err
	}
	name, port, err := splitPort(s, port)
	if err != nil {
		return netip.AddrPort{}, err
	}
	addr, err := h.lookup(name)
	if err == nil {
		err = invalidAddress(addr, nodeaddr.Check(addr))
	}
	return netip.AddrPortFrom(addr, port), err
}

// invalidAddress converts the violation of an address rule to an InvalidArgument error. It returns nil if
// violation is nil.
func invalidAddress(addr netip.Addr, violation error) error {
	if violation == nil {
		return nil
	}
	return fmt.Errorf("address %s: %w: %w", addr, violation, errdefs.ErrInvalidArgument)
}

// listening is like the method "advertised", but resolves the listen address. The wildcard address is allowed and is
// the default.
func (h Host) listening(s string) (netip.AddrPort, error) {
	if s == "" {
		return netip.AddrPortFrom(netip.IPv6Unspecified(), spec.DefaultControlPort), nil
	}
	name, port, err := splitPort(s, spec.DefaultControlPort)
	if err != nil {
		return netip.AddrPort{}, err
	}
	addr, err := h.lookup(name)
	return netip.AddrPortFrom(addr, port), err
}

// splitPort splits the port from HOST, HOST:PORT, IPv6 or [IPv6]:PORT. The port defaults to
// fallback.
func splitPort(s string, fallback uint16) (name string, port uint16, err error) {
	if a, err := netip.ParseAddr(strings.Trim(s, "[]")); err == nil {
		return a.String(), fallback, nil
	}
	name, p, err := net.SplitHostPort(s)
	if err != nil {
		return s, fallback, nil //nolint:nilerr // s has no port
	}
	n, err := strconv.ParseUint(p, 10, 16)
	if err != nil || n == 0 {
		return "", 0, fmt.Errorf("address %q: port %q is not between 1 and 65535: %w", s, p, errdefs.ErrInvalidArgument)
	}
	return name, uint16(n), nil
}

func (h Host) lookup(name string) (netip.Addr, error) {
	if a, err := netip.ParseAddr(strings.Trim(name, "[]")); err == nil {
		return a.Unmap(), nil
	}
	addrs, ok := h.Interfaces[name]
	if !ok && name == "localhost" {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1}), nil
	}
	if !ok {
		return netip.Addr{}, fmt.Errorf("address %q is neither an IP address nor an interface of this host: %w", name, errdefs.ErrInvalidArgument)
	}
	if slices.Contains(addrs, h.preferred) {
		return h.preferred, nil
	}
	for _, usable := range []func(netip.Addr) bool{isReachable, netip.Addr.IsLoopback} {
		if i := slices.IndexFunc(addrs, usable); i >= 0 {
			return addrs[i], nil
		}
	}
	return netip.Addr{}, fmt.Errorf("interface %s has no routable address: %w", name, errdefs.ErrInvalidArgument)
}

// has reports whether a is an address of this host.
func (h Host) has(a netip.Addr) bool {
	for _, addrs := range h.Interfaces {
		if slices.Contains(addrs, a) {
			return true
		}
	}
	return false
}

// Lost reports whether the node advertises a host address that the host no longer has. It cannot detect the loss if the
// node is behind a router or has a separate data path address.
func (h Host) Lost(s Settings) bool { return s.Advertise.Addr() == s.DataPath && !h.has(s.DataPath) }

// Successor returns the address that has replaced a lost address: the host's only address in the same network.
// Addresses in other networks are ignored, because they may belong to a bridge or a VPN. Otherwise, whenever its link
// went down, the node would move to a remaining bridge or VPN address. A node that listens on one specific address has
// no successor.
func (h Host) Successor(s Settings) (netip.Addr, bool) {
	own, _ := h.InUse()
	var found []netip.Addr
	for _, addrs := range h.Interfaces {
		for _, a := range addrs {
			if slices.ContainsFunc(own, func(p netip.Prefix) bool { return p.Contains(a) && p.Contains(s.DataPath) }) {
				found = append(found, a)
			}
		}
	}
	if !h.Lost(s) || s.ListenHost() != "" || len(found) != 1 {
		return netip.Addr{}, false
	}
	return found[0], true
}

// isReachable reports whether an address may be selected for a node automatically.
func isReachable(a netip.Addr) bool { return nodeaddr.CheckShared(a) == nil && !a.IsLinkLocalUnicast() }

// Resolve resolves the address flags of init and join.
func (h Host) Resolve(advertise, listen, dataPath string) (s Settings, err error) {
	if s.Listen, err = h.listening(listen); err != nil {
		return s, fmt.Errorf("--listen-addr: %w", err)
	}
	if advertise == "" && h.isForeign(dataPath) {
		advertise = dataPath
	}
	// By default, advertise the listen address, because the node is reachable only at that address.
	if advertise == "" && h.has(s.Listen.Addr()) {
		advertise = s.ListenHost()
	}
	if s.Advertise, err = h.advertised(advertise, s.Listen.Port()); err != nil {
		return s, fmt.Errorf("--advertise-addr: %w", err)
	}
	if listen == "" {
		// Listen on the advertised port, which may not be the default.
		s.Listen = netip.AddrPortFrom(s.Listen.Addr(), s.Advertise.Port())
	}
	if s.Advertise.Addr().IsLoopback() {
		// No router translates a loopback port, so the node is reachable only at the port that it listens on.
		s.Advertise = netip.AddrPortFrom(s.Advertise.Addr(), s.Listen.Port())
	}
	s.DataPath, s.PublicDataPath, err = h.dataPathAddresses(s, dataPath)
	return s, err
}

// CheckShared returns an InvalidArgument if the settings only work in a single-node cluster.
func (s Settings) CheckShared() error {
	return invalidAddress(s.DataPath, nodeaddr.CheckShared(s.DataPath))
}

// WithPort adds the default control port to a manager's HOST[:PORT] if it has none.
func WithPort(remote string) string {
	if addr, err := netip.ParseAddr(strings.Trim(remote, "[]")); err == nil {
		return netip.AddrPortFrom(addr, spec.DefaultControlPort).String()
	}
	if _, _, err := net.SplitHostPort(remote); err != nil {
		return net.JoinHostPort(remote, strconv.Itoa(spec.DefaultControlPort))
	}
	return remote
}
