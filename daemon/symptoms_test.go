package daemon

import (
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
