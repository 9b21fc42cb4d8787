package address

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/spec"
)

// guestDevice matches the devices through which Docker, Podman, Kubernetes, LXC and libvirt reach their local guests.
var guestDevice = lazyregexp.New(`^(docker_gwbridge|br-[0-9a-f]{12}|(docker|podman|cni-podman|nerdctl|cni|flannel\.|lxcbr|lxdbr|incusbr|virbr)\d+)$`)

// Toward returns a Host whose default address is the source address of the route to remote, HOST[:PORT]. It prefers
// IPv4 for a name. It sends nothing to remote. Unavailable means that the name does not resolve or has no route.
func (h Host) Toward(ctx context.Context, remote string) (Host, error) {
	if h.source == nil {
		return h, nil
	}
	addrs, err := net.DefaultResolver.LookupNetIP(ctx, "ip", call.Host(remote))
	slices.SortStableFunc(addrs, func(a, b netip.Addr) int { return a.Unmap().BitLen() - b.Unmap().BitLen() })
	for _, to := range addrs {
		source := h.source(to.Unmap())
		if h.has(source) && isReachable(source) {
			h.preferred = source
		}
		if source.IsValid() || to.IsLinkLocalUnicast() {
			return h, nil
		}
		err = errors.New("this host has no route to it")
	}
	return h, errdefs.ErrUnavailable.WithMessage(fmt.Sprintf("cannot reach a manager at %s: %v; check the address and its address family", remote, err))
}

// routeSource returns the source address of the route to an address, or the zero value. It sends no packet.
func routeSource(to netip.Addr) netip.Addr {
	dialer := net.Dialer{Control: preferStableSource}
	conn, err := dialer.Dial("udp", netip.AddrPortFrom(to, spec.DefaultControlPort).String())
	if err != nil {
		return netip.Addr{}
	}
	defer conn.Close()
	source, _ := netip.ParseAddrPort(conn.LocalAddr().String())
	return source.Addr()
}

// preferStableSource makes a socket avoid temporary IPv6 addresses (RFC 5014), which expire within days.
func preferStableSource(_, _ string, c syscall.RawConn) error {
	const preferPublic = 0x2 // IPV6_PREFER_SRC_PUBLIC
	return c.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_ADDR_PREFERENCES, preferPublic) // fails for IPv4
	})
}

// IsTranslated reports whether a connection from this host, which arrived from the given address, has passed a NAT.
func (h Host) IsTranslated(seen netip.Addr) bool { return isReachable(seen) && !h.has(seen) }

// onlyAddress returns the default address: the result of [Host.Toward], or else the host's only address that other
// nodes could reach. It prefers IPv4, and uses a bridge such as docker0 only if there is nothing else.
func (h Host) onlyAddress() (netip.Addr, error) {
	if h.preferred.IsValid() {
		return h.preferred, nil
	}
	var ranked [4][]netip.Addr
	for device, addrs := range h.Interfaces {
		for _, a := range addrs {
			rank := 0
			if guestDevice.MatchString(device) {
				rank = 2
			}
			if a.Is6() {
				rank++
			}
			if isReachable(a) {
				ranked[rank] = append(ranked[rank], a)
			}
		}
	}
	for _, candidates := range ranked {
		if len(candidates) == 1 {
			return candidates[0], nil
		}
		if len(candidates) > 1 {
			slices.SortFunc(candidates, netip.Addr.Compare)
			return netip.Addr{}, fmt.Errorf("this host has several addresses (%v): specify the one to advertise with --advertise-addr: %w", candidates, errdefs.ErrFailedPrecondition)
		}
	}
	return netip.Addr{}, fmt.Errorf("this host has no routable address: specify one with --advertise-addr, or 127.0.0.1 for a single-node cluster: %w", errdefs.ErrFailedPrecondition)
}
