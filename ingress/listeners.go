package ingress

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/set"
	"github.com/muster/muster/ingress/namespace"
)

const (
	// Kernel constants (linux/inet_diag.h, net/tcp_states.h).
	diagRequest = 56 // bytes of inet_diag_req_v2
	diagMessage = 72 // minimum size of inet_diag_msg
	diagV6Only  = 11 // INET_DIAG_SKV6ONLY
	tcpListen   = 10
	tcpClose    = 7 // the state of an unconnected UDP socket
)

// listening returns the addresses of the listening TCP or UDP sockets in the calling thread's
// network namespace. The unspecified address means all addresses.
func listening(protocol uint8) (all []netip.AddrPort, err error) {
	err = eachListener(protocol, func(at netip.AddrPort, _ bool) { all = append(all, at) })
	return all, err
}

// eachListener calls do for each listening socket. v6Only is the socket's IPV6_V6ONLY option.
func eachListener(protocol uint8, do func(at netip.AddrPort, v6Only bool)) error {
	state := tcpListen
	if protocol == unix.IPPROTO_UDP {
		state = tcpClose
	}
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		req := nl.NewNetlinkRequest(nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP)
		body := make([]byte, diagRequest)
		body[0], body[1] = family, protocol
		binary.NativeEndian.PutUint32(body[4:], 1<<state)
		req.AddRawData(body)
		messages, err := whole(func() ([][]byte, error) {
			return req.Execute(unix.NETLINK_SOCK_DIAG, nl.SOCK_DIAG_BY_FAMILY)
		})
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
			do(netip.AddrPortFrom(addr, port), slices.Equal(attribute(m, diagMessage, diagV6Only), []byte{1}))
		}
	}
	return nil
}

// Silent returns the ports that have no TCP listener in the task's network namespace. A listener on
// loopback only does not count, because it is unreachable from outside.
func (p *Plane) Silent(_ context.Context, taskID string, ports []uint16) (silent []uint16, err error) {
	var sockets []netip.AddrPort
	err = namespace.In(p.netns(taskID), func() (err error) {
		sockets, err = listening(unix.IPPROTO_TCP)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("look who listens in task %s: %w", taskID, err)
	}
	for _, port := range ports {
		if !slices.ContainsFunc(sockets, func(s netip.AddrPort) bool { return s.Port() == port && !s.Addr().Unmap().IsLoopback() }) {
			silent = append(silent, port)
		}
	}
	return silent, nil
}

// Listening returns the addresses on which the task listens on a TCP or UDP port. The unspecified
// address means all of its addresses.
func (t Trace) Listening(_ context.Context, taskID string, protocol uint8, port uint16) (at []netip.Addr, err error) {
	var sockets []netip.AddrPort
	err = t.inTask(taskID, func() (err error) {
		sockets, err = listening(protocol)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("look who listens in task %s: %w", taskID, err)
	}
	for _, s := range sockets {
		if s.Port() == port {
			at = append(at, s.Addr().Unmap())
		}
	}
	return at, nil
}

// Shadowed reports the published ports that this host also uses, or returns nil. Ports on which the
// node listens for cluster traffic are not published here. For other TCP and UDP listeners, new
// connections go to the tasks instead.
func (p *Plane) Shadowed(ctx context.Context) error {
	w := p.want.Load()
	if w == nil {
		return nil
	}
	return p.prober(w).shadowed(ctx)
}

// shadowed reports the published ports that the host also listens on.
func (p prober) shadowed(context.Context) error {
	taken, err := takenPorts(p.netns, p.want)
	if err != nil {
		return err
	}
	var lines []string
	own := contested(p.want)
	if len(own) > 0 {
		lines = append(lines, strings.Join(own, ", ")+
			": this node listens there for the cluster, and a service publishes it: the service is not reached by this node")
	}
	if len(taken) > 0 {
		lines = append(lines, strings.Join(taken, ", ")+
			": a process of this machine listens there, and a service publishes it: new connections go to the service")
	}
	if len(lines) == 0 {
		return nil
	}
	return &Finding{Fault: PortShadowed, Text: strings.Join(lines, "; "), Ports: slices.Concat(own, taken)}
}

// contested returns the published ports on which the node listens for cluster traffic.
func contested(w *Want) (ports []string) {
	for _, p := range w.Ports {
		if desired.IsPublished(p) && desired.IsOwnPort(w, p) {
			ports = append(ports, desired.PortKey{Protocol: p.Protocol, Port: p.Published}.String())
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// takenPorts returns the published ports that take traffic from a process in the network namespace.
// A process that listens on all addresses does not conflict with a port published on one address:
// it keeps the other addresses, which is the purpose of such a port.
func takenPorts(netns string, w *Want) ([]string, error) {
	ports := slices.DeleteFunc(slices.Clone(w.Ports), func(p Port) bool { return !desired.IsPublished(p) || desired.IsOwnPort(w, p) })
	return conflicts(netns, ports, nil)
}

// Conflicts returns those of the ports, such as "5353/udp", that take traffic from a process
// on this node once they are published. It includes a port that is published at only one
// of the addresses that a process listens on.
func Conflicts(p *Plane, ports []Port) ([]string, error) {
	local := make(set.Set[netip.Addr])
	err := p.in(func(k *kernel) error {
		addrs, err := addrsOf(k.nl, nil)
		for _, a := range addrs {
			local.Add(cidr.FromIPNet(a.IPNet).Addr())
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	return conflicts(p.cfg.Netns, ports, local)
}

// conflicts returns the TCP and UDP ports that overlap with a listening socket. local lists the
// individual addresses on which a wildcard socket counts as a conflict.
func conflicts(netns string, ports []Port, local set.Set[netip.Addr]) (found []string, err error) {
	bound := make(map[desired.PortKey][]netip.Addr)
	for _, protocol := range []byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP} {
		if !slices.ContainsFunc(ports, func(p Port) bool { return p.Protocol == protocol }) {
			continue
		}
		err := namespace.In(netns, func() error {
			return eachListener(protocol, func(at netip.AddrPort, v6Only bool) {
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
		if slices.ContainsFunc(bound[desired.KeyOf(p)], func(a netip.Addr) bool { return takesFrom(p.At, a, local) }) {
			found = append(found, desired.KeyOf(p).String())
		}
	}
	slices.Sort(found)
	return slices.Compact(found), nil
}

// takesFrom reports whether a port that is published at some addresses (all if not valid)
// takes traffic from a socket that is bound to an address.
func takesFrom(at netip.Prefix, bound netip.Addr, local set.Set[netip.Addr]) bool {
	switch {
	case bound == netip.IPv6Loopback(): // never translated, unlike 127.0.0.0/8
		return false
	case !at.IsValid() || at.Contains(bound):
		return true
	}
	return bound.IsUnspecified() && bound.Is4() == at.Addr().Is4() && local.Has(at.Addr())
}
