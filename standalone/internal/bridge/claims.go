package bridge

import (
	"fmt"
	"net/netip"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/ingress"
)

// claim is an address range that is in use.
type claim struct {
	prefix netip.Prefix
	owner  string
	// routed marks a network behind a router. Automatic allocation avoids such a network, but a user may specify a
	// subnet inside it.
	routed bool
	// advisory marks a range that only automatic allocation avoids. A user may specify a subnet that contains the
	// host's name server, to run that server in a container.
	advisory bool
}

// hostClaims returns the networks of the host's addresses and routes, which include Docker's bridges, and
// its gateways and name servers.
func hostClaims() (claims []claim, err error) {
	host, err := ingress.HostSurroundings()
	for _, p := range host.Implied() {
		claims = append(claims, claim{prefix: p, advisory: true})
	}
	for _, n := range host.Networks {
		if n.Prefix.Bits() >= ingress.WidestRoute {
			claims = append(claims, claim{prefix: n.Prefix, owner: "the host's device " + n.Device, routed: !n.Own})
		}
	}
	return claims, err
}

// foreignClaims returns the networks of the cluster and of the host. cluster may be nil. It omits the cluster network
// whose ID is the argument "self", because a bridge with that ID is an instance of that network.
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
// the error names the last one. An existing bridge has two claims, first as a host device and then as a network, so the
// error names the network.
func checkOverlap(n *network, claims []claim) (err error) {
	for _, s := range n.subnets {
		for _, c := range claims {
			if !c.advisory && c.prefix.Overlaps(s.prefix) && (!c.routed || c.prefix.Bits() >= s.prefix.Bits()) {
				err = fmt.Errorf("subnet %s of network %s overlaps with %s of %s: use another subnet: %w",
					s.prefix, n.name, c.prefix, c.owner, errdefs.ErrFailedPrecondition)
			}
		}
	}
	return err
}
