package ingress

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/reserved"
)

// way is a route in a task's network namespace. All routes go via the task's node.
type way struct {
	dst netip.Prefix
	// from is the source address, unless the task chooses one.
	from netip.Addr
	// mtu is Network.MTU.
	mtu int
	// narrower is the number of bytes by which the route's MTU is below the device's.
	narrower int
}

// ways returns a task's routes. The default route of each family uses the task's first address and
// the ingress network's MTU. The route to each additional network's subnets uses the task's address
// in that network. A packet's source address therefore identifies its network, which the
// inter-network rules rely on.
//
// It returns ErrUnavailable if one of the additional networks is not in networks.
func ways(t Task, networks []Network) (list []way, err error) {
	for i, at := range t.Attachments {
		for _, a := range at.Addrs {
			a = a.Unmap()
			w := way{dst: cidr.DefaultRoute(a), from: a}
			if i == 0 {
				w.mtu = desired.NetworksByID(networks)[at.Network].MTU
			}
			if !slices.ContainsFunc(list, func(o way) bool { return o.dst == w.dst }) {
				list = append(list, w)
			}
		}
	}
	for _, at := range t.Attachments[min(1, len(t.Attachments)):] {
		i := slices.IndexFunc(networks, func(n Network) bool { return n.ID == at.Network })
		if i < 0 {
			return nil, fmt.Errorf("this node has not been told of network %s: %w", at.Network, errdefs.ErrUnavailable)
		}
		narrower := 0
		if networks[i].Encrypted && !desired.AllEncrypted(networks) {
			narrower = reserved.EncryptedOverhead
		}
		for _, subnet := range networks[i].Subnets {
			for _, a := range at.Addrs {
				if a = a.Unmap(); subnet.Contains(a) {
					list = append(list, way{subnet.Masked(), a, networks[i].MTU, narrower})
				}
			}
		}
	}
	return list, nil
}

// netlink returns the route via the task's device. The first segment of a connection advertises the
// maximum segment size, so it is enough if one end has the MTU.
func (w way) netlink(dev *netlink.LinkAttrs) *netlink.Route {
	gw := reserved.Gateway4()
	if w.from.Is6() {
		gw = reserved.Gateway6()
	}
	r := netstate.Route{Dst: w.dst, Via: gw, Table: unix.RT_TABLE_MAIN}.Netlink(dev.Index)
	r.Protocol, r.Src = unix.RTPROT_BOOT, w.from.AsSlice()
	if mtu := min(dev.MTU-w.narrower, cmp.Or(w.mtu, dev.MTU)); mtu < dev.MTU {
		r.MTU = mtu
	}
	return r
}

// waitFor waits until the overlay exists and the node has received the task's networks, which
// arrive with the task. It returns the task's routes.
func waitFor(ctx context.Context, p *Plane, t Task) ([]way, error) {
	late := time.After(overlayTimeout)
	select {
	case <-p.ready:
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for the overlay: %w", ctx.Err())
	case <-late:
		return nil, fmt.Errorf("there is no overlay on this node after %s: %w", overlayTimeout, errdefs.ErrUnavailable)
	}
	for {
		p.mu.Lock()
		told := p.told
		p.mu.Unlock()
		networks := p.want.Load().Networks
		ways, err := ways(t, networks)
		if err == nil {
			return ways, waitForEncryption(ctx, p, t, networks)
		}
		select {
		case <-told:
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: %w", err, ctx.Err())
		case <-late:
			return nil, err
		}
	}
}

// waitForEncryption waits until the node can encrypt, if one of the task's networks requires it.
// Otherwise other nodes could not reach the task.
func waitForEncryption(ctx context.Context, p *Plane, t Task, networks []Network) error {
	known := desired.NetworksByID(networks)
	i := slices.IndexFunc(t.Attachments, func(a Attachment) bool { return known[a.Network].Encrypted })
	if i < 0 {
		return nil
	}
	waiting, cancel := context.WithTimeout(ctx, overlayTimeout)
	defer cancel()
	err := p.encryption.Ready(waiting)
	if err == nil || ctx.Err() != nil {
		return err
	}
	n := known[t.Attachments[i].Network]
	return fmt.Errorf("network %s is encrypted, and this node cannot encrypt: %w", cmp.Or(n.Name, n.ID), err)
}
