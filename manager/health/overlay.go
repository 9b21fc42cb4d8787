package health

import (
	"net/netip"
	"slices"

	"github.com/muster/muster/internal/cidr"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

// checkOverlay reports overlay traffic that crosses public networks in plain text.
func (a *assessment) checkOverlay() {
	if ingress, _ := a.state.Network(network.Ingress); ingress.GetEncrypted() { // it encrypts all other networks too
		return
	}
	var public []string
	nodes := slices.Collect(a.state.Nodes())
	for _, n := range nodes {
		if hasPublicTunnel(n) {
			public = append(public, a.name(n.GetId()))
		}
	}
	if len(public) > 0 && len(nodes) > 1 {
		slices.Sort(public)
		a.warnf(quorumpb.Problem_CHECK_NETWORK, "", "the overlay is not encrypted, and uses the public addresses of %s: others can read and forge its traffic",
			text.List(public, maxNamed)).list(whypb.Cause_CAUSE_OVERLAY_UNENCRYPTED, "")
	}
}

func hasPublicTunnel(n *clusterpb.Node) bool {
	addr, _ := netip.ParseAddr(n.GetDescription().GetDataAddr()) // the zero address is not public
	testNet := netip.MustParsePrefix("192.0.2.0/24")             // never routed (RFC 5737), and the LAN of the in-process cluster
	return cidr.IsPublic(addr) && !testNet.Contains(addr)
}
