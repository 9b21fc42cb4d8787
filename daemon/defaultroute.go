package daemon

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/echo"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/host/neighbor"
)

// watchDefaultRoutes returns a check for each address family in which the host has lost its route to other networks. It
// looks up documentation addresses, which follows routing rules too, and sends nothing.
func watchDefaultRoutes(lookUp func(net.IP) ([]netlink.Route, error)) func(context.Context) error {
	targets := map[string]string{"IPv4": "198.51.100.1", "IPv6": "2001:db8:ffff::1"}
	existed := make(map[string]bool)
	return func(context.Context) error {
		var errs []error
		for _, family := range []string{"IPv4", "IPv6"} {
			_, err := lookUp(net.ParseIP(targets[family]))
			existed[family] = existed[family] || err == nil
			// The last two are the errors of routes of the types blackhole and prohibit.
			errno, _ := errors.AsType[unix.Errno](err)
			if existed[family] && slices.Contains([]unix.Errno{unix.ENETUNREACH, unix.EHOSTUNREACH, unix.EINVAL, unix.EACCES}, errno) {
				errs = append(errs, &finding.Error{Key: family, Evidence: finding.StillWorks.If(family == "IPv6"), Text: "the host has lost its " + family + " default route"})
			}
		}
		return errors.Join(errs...)
	}
}

// watchGateway returns a check for an IPv4 default gateway that fails to resolve, after one has worked.
func watchGateway(state func(context.Context) (net.IP, int)) func(context.Context) error {
	worked := false
	var unresolved net.IP
	return func(ctx context.Context) error {
		gateway, nud := state(ctx)
		worked = worked || nud == netlink.NUD_REACHABLE
		// The kernel deletes failed entries when the neighbor table is large, so a missing entry is not a recovery.
		if nud&(netlink.NUD_FAILED|netlink.NUD_INCOMPLETE) != 0 {
			unresolved = gateway
		} else if nud != netlink.NUD_NONE || !gateway.Equal(unresolved) {
			unresolved = nil
		}
		if worked && unresolved != nil {
			return &finding.Error{Key: "gateway", Text: gateway.String() + " does not respond to ARP requests", Remedy: "Check the router, and the host's link and route."}
		}
		return nil
	}
}

// gatewayState returns the state of the gateway's neighbor entry, or 0. A ping makes the kernel verify a doubtful one.
func gatewayState(ctx context.Context) (gateway net.IP, nud int) {
	routes, _ := netlink.RouteGet(net.ParseIP("198.51.100.1"))
	if len(routes) == 0 || routes[0].Gw.To4() == nil {
		return nil, 0
	}
	gateway = routes[0].Gw.To4()
	nud = neighbor.Entry(routes[0].LinkIndex, gateway).State
	if nud&(netlink.NUD_REACHABLE|netlink.NUD_PERMANENT|netlink.NUD_NOARP) == 0 {
		_, _ = echo.Try(ctx, [][]echo.Request{{{To: netip.AddrFrom4([4]byte(gateway)), Size: 100}}}) // many gateways ignore it
	}
	return gateway, nud
}
