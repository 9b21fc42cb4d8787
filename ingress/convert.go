package ingress

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/netstate"
)

// links are the indexes of VXLAN devices by name.
type links map[string]int

// of returns the device with the given name.
func (l links) of(name string) netlink.Link {
	return &netlink.Dummy{LinkAttrs: netlink.LinkAttrs{Index: l[name], Name: name}}
}

// applyOverlays adds addresses, neighbors and forwarding entries.
func (k *kernel) applyOverlays(on links, have, want *netstate.State) error {
	return errors.Join(
		each(want.Addrs.Minus(have.Addrs), func(a netstate.Addr) error {
			if err := k.nl.AddrReplace(on.of(a.Dev), address(cidr.IPNet(a.Addr).IP, a.Addr.Bits())); err != nil {
				return fmt.Errorf("add address %s: %w", a, err)
			}
			return nil
		}),
		each(want.Neighbors.Minus(have.Neighbors), func(n netstate.Neighbor) error {
			if err := k.nl.NeighSet(n.Netlink(on[n.Dev])); err != nil {
				return fmt.Errorf("add neighbour %s: %w", n, err)
			}
			return nil
		}),
		each(want.FDB.Minus(have.FDB), func(f netstate.FDBEntry) error {
			if err := k.nl.NeighSet(f.Netlink(on[f.Dev])); err != nil {
				return fmt.Errorf("add forwarding entry %s: %w", f, err)
			}
			return nil
		}),
	)
}
