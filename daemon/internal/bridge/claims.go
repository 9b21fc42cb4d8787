package bridge

import (
	"fmt"
	"net/netip"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/ingress"
)

// widestRoute is the shortest prefix that counts as a network. VPNs replace the default route with routes that have
// shorter prefixes, such as 128.0.0.0/1.
const widestRoute = 8

// claim is an address range that is in use.
type claim struct {
	prefix netip.Prefix
	owner  string
	// routed marks a network behind a router. Allocation avoids it, but a user may specify a part of it.
	routed bool
}

// hostClaims returns the networks of the host's addresses and routes, which include Docker's bridges.
func hostClaims() (claims []claim, err error) {
	near, err := ingress.NearbyNetworks()
	for _, n := range near {
		if n.Prefix.Bits() >= widestRoute {
			claims = append(claims, claim{prefix: n.Prefix, owner: "the host's device " + n.Device, routed: !n.Own})
		}
	}
	return claims, err
}

// foreignClaims returns the networks of the cluster and of the host. cluster may be nil. It omits the cluster's
// network with the ID self, which is moving to the node.
func foreignClaims(cluster *ingress.Want, self string) ([]claim, error) {
	claims, err := hostClaims()
	if cluster != nil {
		for _, n := range cluster.Networks {
			if n.ID == self {
				continue
			}
			for _, p := range n.Subnets {
				claims = append(claims, claim{prefix: p, owner: "the cluster's network " + n.Name})
			}
		}
	}
	return claims, err
}

// checkOverlap returns an error if a network would make addresses of a claim unreachable. If several claims overlap,
// the error names the last one. It therefore names the network that owns a bridge instead of the bridge's device.
func checkOverlap(n *network, claims []claim) (err error) {
	for _, s := range n.subnets {
		for _, c := range claims {
			if c.prefix.Overlaps(s.prefix) && (!c.routed || c.prefix.Bits() >= s.prefix.Bits()) {
				err = fmt.Errorf("subnet %s of network %s overlaps with %s of %s: use another subnet: %w",
					s.prefix, n.name, c.prefix, c.owner, errdefs.ErrFailedPrecondition)
			}
		}
	}
	return err
}
