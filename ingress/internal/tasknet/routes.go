package tasknet

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/reserved"
)

// Route is a route in a task's network namespace. All routes go via the task's node.
type Route struct {
	dst netip.Prefix
	// src is the source address, unless the task chooses one.
	src netip.Addr
	// mtu is the network's MTU; see desired.Network.
	mtu int
	// overhead is the number of bytes by which the route's MTU is below the device's MTU.
	overhead int
}

// Routes returns a task's routes. The default route of each family uses the task's first address
// and the ingress network's MTU. The route to each additional network's subnets uses the task's
// address in that network. A packet's source address therefore identifies its network, which the
// inter-network rules rely on.
//
// Routes returns ErrUnavailable if the networks argument is missing one of the task's additional networks.
func Routes(t desired.Task, networks []desired.Network) (list []Route, err error) {
	additional := t.Attachments
	if t.Device == "" {
		list, additional = defaultRoutes(t, networks), additional[min(1, len(additional)):]
	}
	for _, at := range additional {
		i := slices.IndexFunc(networks, func(n desired.Network) bool { return n.ID == at.Network })
		if i < 0 {
			return nil, fmt.Errorf("this node has not received network %s: %w", at.Network, errdefs.ErrUnavailable)
		}
		narrower := 0
		if networks[i].Encrypted && !desired.AllEncrypted(networks) {
			narrower = reserved.EncryptedOverhead
		}
		for _, subnet := range networks[i].Subnets {
			for _, a := range at.Addrs {
				if a = a.Unmap(); subnet.Contains(a) {
					list = append(list, Route{subnet.Masked(), a, networks[i].MTU, narrower})
				}
			}
		}
	}
	return list, nil
}

func defaultRoutes(t desired.Task, networks []desired.Network) (list []Route) {
	for i, at := range t.Attachments {
		for _, a := range at.Addrs {
			a = a.Unmap()
			w := Route{dst: cidr.DefaultRoute(a), src: a}
			if i == 0 {
				w.mtu = desired.NetworksByID(networks)[at.Network].MTU
			}
			if !slices.ContainsFunc(list, func(o Route) bool { return o.dst == w.dst }) {
				list = append(list, w)
			}
		}
	}
	return list
}

// netlink returns the netlink form of the route, on the task's device. Each end of a TCP connection advertises its
// maximum segment size, so the MTU takes effect even if only one end's route specifies an MTU.
func (w Route) netlink(dev *netlink.LinkAttrs) *netlink.Route {
	gw := reserved.Gateway4()
	if w.src.Is6() {
		gw = reserved.Gateway6()
	}
	r := netstate.Route{Dst: w.dst, Via: gw, Table: unix.RT_TABLE_MAIN}.Netlink(dev.Index)
	r.Protocol, r.Src = unix.RTPROT_BOOT, w.src.AsSlice()
	if mtu := min(dev.MTU-w.overhead, cmp.Or(w.mtu, dev.MTU)); mtu < dev.MTU {
		r.MTU = mtu
	}
	return r
}
