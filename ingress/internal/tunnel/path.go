// Package tunnel sends probes through the tunnels to other nodes, and tracks which of the tunnels work.
package tunnel

import (
	"net/netip"
	"slices"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/wireguard"
)

// Key identifies a path. A node with a new address has new paths.
type Key struct {
	NodeID   string
	Underlay netip.Addr
	// Device is the name of the overlay.
	Device string
}

// KeyOf returns the key of the path to a node on an overlay.
func KeyOf(n *desired.Node, device string) Key { return Key{n.ID, n.Underlay.Unmap(), device} }

// Path is the tunnel to one node on one overlay.
type Path struct {
	Key

	Node      *desired.Node
	Encrypted bool
	// Port is the UDP port on the underlay.
	Port uint16
}

// Overhead returns the bytes that the tunnel adds to a packet.
func (p Path) Overhead() int {
	if p.Encrypted {
		return reserved.Overhead(p.Underlay) + reserved.EncryptedOverhead
	}
	return reserved.Overhead(p.Underlay)
}

// Paths returns the paths that can be probed, grouped by node. vxlanPort applies if the Want has no port.
func Paths(w *desired.Want, vxlanPort int) (paths []Path) {
	all := desired.AllEncrypted(w.Networks)
	some := slices.ContainsFunc(w.Networks, func(n desired.Network) bool { return n.Encrypted })
	for _, nodes := range [][]desired.Node{w.Nodes, w.OtherFamily} {
		for i := range nodes {
			n := &nodes[i]
			if !all {
				paths = append(paths, Path{KeyOf(n, reserved.Overlay), n, false, uint16(desired.VXLANPort(w, vxlanPort))})
			}
			switch {
			case n.Key == (wireguard.Key{}):
			case all:
				paths = append(paths, Path{KeyOf(n, reserved.Overlay), n, true, w.EncryptedPort})
			case some && !n.Legacy:
				paths = append(paths, Path{KeyOf(n, reserved.EncryptedOverlay), n, true, w.EncryptedPort})
			}
		}
	}
	return paths
}
