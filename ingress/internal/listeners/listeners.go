// Package listeners lists the listening sockets of a network namespace, and finds their conflicts
// with published ports.
package listeners

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/set"
	"github.com/muster/muster/ingress/namespace"
)

const (
	// Kernel constants (linux/inet_diag.h, net/tcp_states.h).
	diagRequest = 56 // bytes of inet_diag_req_v2
	diagMessage = 72 // minimum size of inet_diag_msg
	diagQueue   = 56 // offset of idiag_rqueue
	diagV6Only  = 11 // INET_DIAG_SKV6ONLY
	tcpListen   = 10
	tcpClose    = 7 // the state of an unconnected UDP socket
)

// List returns the addresses of the listening TCP or UDP sockets in the calling thread's
// network namespace. The unspecified address means all addresses.
func List(protocol uint8) (all []netip.AddrPort, err error) {
	err = eachListener(protocol, func(at netip.AddrPort, _ bool, _ uint32) { all = append(all, at) })
	return all, err
}

// Families reports the address families in which a TCP or UDP port of a network namespace accepts external clients.
func Families(netns string, l desired.Listener) (v4, v6 bool, err error) {
	err = namespace.In(netns, func() error {
		return eachListener(l.Protocol, func(at netip.AddrPort, v6Only bool, _ uint32) {
			if a := at.Addr().Unmap(); at.Port() == l.Port && !a.IsLoopback() {
				v4 = v4 || a.Is4() || a.IsUnspecified() && !v6Only
				v6 = v6 || a.Is6()
			}
		})
	})
	return v4, v6, err
}

// OnLocalhost reports whether a socket of a network namespace listens on a port of 127.0.0.1 or ::1.
func OnLocalhost(netns string, l desired.Listener) (found bool, err error) {
	err = namespace.In(netns, func() error {
		return eachListener(l.Protocol, func(at netip.AddrPort, _ bool, _ uint32) {
			found = found || at.Port() == l.Port && isLocalhost(at.Addr().Unmap())
		})
	})
	return found, err
}

// isLocalhost is false for the other loopback addresses, such as that of the node's resolver.
func isLocalhost(a netip.Addr) bool {
	return a == netip.AddrFrom4([4]byte{127, 0, 0, 1}) || a == netip.IPv6Loopback()
}

// AcceptQueues returns the number of connections that wait to be accepted, for each TCP port of a network namespace
// that is open to external clients. A listener on 127.0.0.1 or ::1 adds the port 0.
func AcceptQueues(netns string) (map[uint16]uint32, error) {
	queues := make(map[uint16]uint32)
	err := namespace.In(netns, func() error {
		return eachListener(unix.IPPROTO_TCP, func(at netip.AddrPort, _ bool, queued uint32) {
			if !at.Addr().Unmap().IsLoopback() {
				queues[at.Port()] += queued
			} else if isLocalhost(at.Addr().Unmap()) {
				queues[0] = 0
			}
		})
	})
	return queues, err
}

// eachListener calls do for each listening socket. v6Only is the socket's IPV6_V6ONLY option. For TCP, queued is
// the length of its accept queue.
func eachListener(protocol uint8, do func(at netip.AddrPort, v6Only bool, queued uint32)) error {
	state := tcpListen
	if protocol == unix.IPPROTO_UDP {
		state = tcpClose
	}
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		messages, err := dump(family, protocol, state)
		if err != nil {
			return fmt.Errorf("list listening sockets: %w", err)
		}
		for _, m := range messages {
			if len(m) < diagMessage {
				continue
			}
			port := binary.BigEndian.Uint16(m[4:])
			addr := netip.AddrFrom4([4]byte(m[8:12]))
			if family == unix.AF_INET6 {
				addr = netip.AddrFrom16([16]byte(m[8:24]))
			}
			do(netip.AddrPortFrom(addr, port), slices.Equal(kernel.Attribute(m, diagMessage, diagV6Only), []byte{1}), binary.NativeEndian.Uint32(m[diagQueue:]))
		}
	}
	return nil
}

// dump returns an inet_diag_msg for each socket in a state.
func dump(family, protocol byte, state int) ([][]byte, error) {
	req := nl.NewNetlinkRequest(nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP)
	body := make([]byte, diagRequest)
	body[0], body[1] = family, protocol
	binary.NativeEndian.PutUint32(body[4:], 1<<state)
	req.AddRawData(body)
	return kernel.RetryDump(func() ([][]byte, error) {
		return req.Execute(unix.NETLINK_SOCK_DIAG, nl.SOCK_DIAG_BY_FAMILY)
	})
}

// Contested returns the published ports on which the node listens for cluster traffic.
func Contested(w *desired.Want) (ports []string) {
	for _, p := range w.Ports {
		if desired.IsPublished(p) && desired.IsOwnPort(w, p) {
			ports = append(ports, desired.PortKey{Protocol: p.Protocol, Port: p.Published}.String())
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// Shadowed returns the published ports that take traffic from a process in the network namespace. A process that
// listens on all addresses does not conflict with a port published on one address: the process still receives the
// traffic to all other addresses, as the user intended.
func Shadowed(netns string, w *desired.Want) ([]string, error) {
	ports := slices.DeleteFunc(slices.Clone(w.Ports), func(p desired.Port) bool { return !desired.IsPublished(p) || desired.IsOwnPort(w, p) })
	return Conflicts(netns, ports, nil)
}

// Conflicts returns the TCP and UDP ports that overlap with a listening socket. If a port is published on a single
// address, it conflicts with a wildcard socket only if the local set contains that address.
func Conflicts(netns string, ports []desired.Port, local set.Set[netip.Addr]) (found []string, err error) {
	bound := make(map[desired.PortKey][]netip.Addr)
	for _, protocol := range []byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP} {
		if !slices.ContainsFunc(ports, func(p desired.Port) bool { return p.Protocol == protocol }) {
			continue
		}
		err := namespace.In(netns, func() error {
			return eachListener(protocol, func(at netip.AddrPort, v6Only bool, _ uint32) {
				key := desired.PortKey{Protocol: protocol, Port: at.Port()}
				bound[key] = append(bound[key], at.Addr().Unmap())
				if at.Addr() == netip.IPv6Unspecified() && !v6Only {
					bound[key] = append(bound[key], netip.IPv4Unspecified())
				}
			})
		})
		if err != nil {
			return nil, err
		}
	}
	for _, p := range ports {
		if slices.ContainsFunc(bound[desired.KeyOf(p)], func(a netip.Addr) bool { return shadows(p.At, a, local) }) {
			found = append(found, desired.KeyOf(p).String())
		}
	}
	slices.Sort(found)
	return slices.Compact(found), nil
}

// shadows reports whether a published port takes traffic away from a socket with the given bound
// address. The prefix selects the addresses that the port is published on; an invalid prefix means
// all.
func shadows(at netip.Prefix, bound netip.Addr, local set.Set[netip.Addr]) bool {
	switch {
	case bound == netip.IPv6Loopback(): // never translated, unlike 127.0.0.0/8
		return false
	case !at.IsValid() || at.Contains(bound):
		return true
	}
	return bound.IsUnspecified() && bound.Is4() == at.Addr().Is4() && local.Has(at.Addr())
}
