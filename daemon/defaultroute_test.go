package daemon

import (
	"context"
	"net"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestOnlyALostDefaultRouteIsReported(t *testing.T) {
	var failure error
	look := watchDefaultRoutes(func(to net.IP) ([]netlink.Route, error) {
		if to.To4() == nil {
			return nil, unix.ENETUNREACH
		}
		if failure != nil {
			return nil, failure
		}
		return []netlink.Route{{}}, nil
	})
	for i, step := range []struct {
		err  error
		lost bool
	}{{unix.ENETUNREACH, false}, {nil, false}, {unix.EMFILE, false}, {unix.ENETUNREACH, true}, {nil, false}} {
		failure = step.err
		if err := look(t.Context()); (err != nil) != step.lost {
			t.Errorf("step %d: %v", i, err)
		}
	}
}

func TestOnlyAGatewayThatWorkedIsReported(t *testing.T) {
	var nud int
	check := watchGateway(func(context.Context) (net.IP, int) { return net.IPv4(192, 0, 2, 1), nud })
	for i, step := range []struct {
		nud   int
		fails bool
	}{
		{netlink.NUD_FAILED, false},
		{netlink.NUD_REACHABLE, false},
		{netlink.NUD_PROBE, false},
		{netlink.NUD_FAILED, true},
		{netlink.NUD_INCOMPLETE, true},
		{netlink.NUD_REACHABLE, false},
		{0, false},
	} {
		nud = step.nud
		if err := check(t.Context()); (err != nil) != step.fails {
			t.Errorf("step %d: %v", i, err)
		}
	}
}

// The kernel deletes failed entries once the neighbor table, which all network namespaces share, reaches gc_thresh1.
func TestDeletedNeighborEntryIsNotARecovery(t *testing.T) {
	var gateway net.IP
	var nud int
	check := watchGateway(func(context.Context) (net.IP, int) { return gateway, nud })
	first, second := net.IPv4(192, 0, 2, 1), net.IPv4(192, 0, 2, 2)
	for i, step := range []struct {
		gateway net.IP
		nud     int
		fails   bool
	}{
		{first, netlink.NUD_REACHABLE, false},
		{first, netlink.NUD_FAILED, true},
		{first, 0, true},
		{first, 0, true},
		{first, netlink.NUD_STALE, false},
		{first, 0, false},
		{first, netlink.NUD_FAILED, true},
		{second, 0, false},
		{second, netlink.NUD_FAILED, true},
		{nil, 0, false},
		{nil, 0, false},
	} {
		gateway, nud = step.gateway, step.nud
		if err := check(t.Context()); (err != nil) != step.fails {
			t.Errorf("step %d: %v", i, err)
		}
	}
}
