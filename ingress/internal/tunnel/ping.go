package tunnel

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/echo"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/namespace"
)

const (
	// SmallEcho is the size of a packet that every path carries, in bytes.
	SmallEcho = 100
	// dialTimeout allows for one retransmission.
	dialTimeout = 1500 * time.Millisecond
	// maxDials limits the concurrent connection attempts.
	maxDials = 256
)

// Overlays are the node's overlay devices by name.
type Overlays map[string]*netlink.LinkAttrs

// In calls f in the node's network namespace, with the devices of the paths.
func In(netns string, paths []Path, f func(Overlays) error) error {
	return namespace.In(netns, func() error {
		overlays := make(Overlays)
		for _, p := range paths {
			if overlays[p.Device] != nil {
				continue
			}
			link, err := netlink.LinkByName(p.Device)
			if err != nil {
				return fmt.Errorf("look up device %s: %w", p.Device, err)
			}
			overlays[p.Device] = link.Attrs()
		}
		return f(overlays)
	})
}

// Attempts returns the requests that test whether a path carries packets of size bytes in both directions. Every second
// request is addressed to this node itself. The other node forwards it back, even if its firewall drops pings.
func (o Overlays) Attempts(w *desired.Want, p Path, size int) []echo.Request {
	self, peer := reserved.OverlayAddr(p.Device, w.Self.Index), reserved.OverlayAddr(p.Device, p.Node.Index)
	ping := echo.Request{From: self, To: peer, Via: peer, Device: o[p.Device].Index, Size: size}
	reflected := ping
	reflected.To = self
	return []echo.Request{ping, reflected, ping, reflected}
}

// Ping reports for each path whether it carries small packets. It counts the attempts, and takes 2 s if one does not.
func Ping(ctx context.Context, netns string, w *desired.Want, paths []Path, attempts []int) (got []bool, err error) {
	unused, hasUnused := unusedAddr(w)
	err = In(netns, paths, func(o Overlays) error {
		probes := make([][]echo.Request, len(paths))
		for i, p := range paths {
			probes[i] = o.Attempts(w, p, SmallEcho)
			// A node that neither replies nor reflects still reports an unassigned address as unreachable. This is the
			// last resort, because kernels rate-limit these errors.
			if last := probes[i][0]; hasUnused {
				last.To = unused
				probes[i] = append(probes[i], last)
			}
		}
		got, err = echo.TryCounting(ctx, probes, attempts)
		return err
	})
	return got, err
}

// unusedAddr returns the last address of the cluster's lowest IPv4 subnet. That address is never assigned to a task.
func unusedAddr(w *desired.Want) (netip.Addr, bool) {
	list := desired.Subnets(w, false)
	if len(list) == 0 {
		return netip.Addr{}, false
	}
	a := list[0].Addr().As4()
	for bit := list[0].Bits(); bit < 32; bit++ {
		a[bit/8] |= 0x80 >> (bit % 8)
	}
	return netip.AddrFrom4(a), true
}

// Outage is a path that carries nothing.
type Outage struct {
	Path

	// HostSilent is true if the node's control port does not respond at its underlay address either.
	HostSilent bool
}

// Examine contacts the nodes of broken paths outside the tunnel, to distinguish a closed port from a missing route.
func Examine(ctx context.Context, netns string, paths []Path) []Outage {
	outages := make([]Outage, len(paths))
	var g errgroup.Group
	g.SetLimit(maxDials)
	for i, p := range paths {
		g.Go(func() error {
			to := netip.AddrPortFrom(p.Underlay, p.Node.ControlPort)
			outages[i] = Outage{p, to.Port() != 0 && Dial(ctx, netns, to, dialTimeout) != nil}
			return nil
		})
	}
	_ = g.Wait() // the outages hold the failures
	return outages
}

// Dial returns nil if a TCP connection from the node is accepted or refused.
func Dial(ctx context.Context, netns string, to netip.AddrPort, timeout time.Duration) error {
	return namespace.In(netns, func() error {
		conn, err := (&net.Dialer{Timeout: timeout}).DialContext(ctx, "tcp", to.String())
		if errors.Is(err, unix.ECONNREFUSED) {
			return nil
		}
		if err != nil {
			return err
		}
		return conn.Close()
	})
}
