package kernel

import (
	"encoding/binary"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/dump"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/reserved"
)

// ListedRoute is a route from a kernel dump, regardless of its owner.
type ListedRoute struct {
	netstate.Route
	Link           int // 0 for a multipath route
	Protocol, Kind uint8
}

// ListRoutes lists the routes of all tables. The result is cached for one reconciliation pass, because the list is
// long: it has a route for every task in the cluster.
func ListRoutes(k *Handle) ([]ListedRoute, error) { return listRoutes(&k.routes, true) }

// ListForeignRoutes is like ListRoutes, but omits the data plane's own routes. Several checks of the host repeat it
// every few seconds, and would otherwise decode and keep a route for every node and task.
func ListForeignRoutes(k *Handle) ([]ListedRoute, error) { return listRoutes(&k.foreignRoutes, false) }

func listRoutes(cache *[]ListedRoute, withOwn bool) ([]ListedRoute, error) {
	if *cache != nil {
		return *cache, nil
	}
	list, err := RetryDump(func() ([]ListedRoute, error) { return dumpRoutes(withOwn) })
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	*cache = list
	return list, nil
}

func dumpRoutes(withOwn bool) (list []ListedRoute, err error) {
	c, err := dump.Dial(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	interrupted, err := c.Each(unix.RTM_GETROUTE, make([]byte, unix.SizeofRtMsg), func(_ uint16, data []byte) {
		if !withOwn && len(data) >= unix.SizeofRtMsg && data[5] == reserved.RouteProtocol { // rtm_protocol
			return
		}
		if r, ok := ParseRoute(data); ok {
			list = append(list, r)
		}
	})
	if interrupted && err == nil {
		err = netlink.ErrDumpInterrupted
	}
	return list, err
}

// ParseRoute parses a route message. ok is false if the route is neither IPv4 nor IPv6, or is a
// cached clone of another route.
func ParseRoute(data []byte) (r ListedRoute, ok bool) {
	if len(data) < unix.SizeofRtMsg || binary.NativeEndian.Uint32(data[8:])&unix.RTM_F_CLONED != 0 { // rtm_flags
		return r, false
	}
	var dst netip.Addr
	switch data[0] { // rtm_family
	case unix.AF_INET:
		dst = netip.IPv4Unspecified()
	case unix.AF_INET6:
		dst = netip.IPv6Unspecified()
	default:
		return r, false
	}
	r.Table, r.Protocol, r.Kind = uint32(data[4]), data[5], data[7] // rtm_table, rtm_protocol, rtm_type
	for a, rest, more := dump.Next(data[unix.SizeofRtMsg:]); more; a, rest, more = dump.Next(rest) {
		switch a.Kind {
		case unix.RTA_DST:
			dst, _ = netip.AddrFromSlice(a.Data)
		case unix.RTA_GATEWAY:
			r.Via, _ = netip.AddrFromSlice(a.Data)
		case unix.RTA_TABLE:
			r.Table = uint32Of(a.Data)
		case unix.RTA_OIF:
			r.Link = int(uint32Of(a.Data))
		case unix.RTA_METRICS:
			r.MTU = mtuOf(a.Data)
		}
	}
	r.Dst = netip.PrefixFrom(dst, int(data[1])) // rtm_dst_len
	return r, r.Dst.IsValid()
}

// mtuOf returns the MTU among the metrics of a route, 0 if there is none.
func mtuOf(metrics []byte) int {
	for a, rest, more := dump.Next(metrics); more; a, rest, more = dump.Next(rest) {
		if a.Kind == unix.RTAX_MTU {
			return int(uint32Of(a.Data))
		}
	}
	return 0
}

func uint32Of(b []byte) uint32 {
	if len(b) != 4 {
		return 0
	}
	return binary.NativeEndian.Uint32(b)
}
