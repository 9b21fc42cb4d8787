package plan

import (
	"net/netip"
	"slices"

	"github.com/muster/muster/internal/host/nodeaddr"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// natAddrOf returns the address from which a node connects, or which it advertises, if the node neither has that address
// nor uses it for its data path. Otherwise it returns "".
func natAddrOf(n *clusterpb.Node) string {
	d := n.GetDescription()
	data, _ := netip.ParseAddr(d.GetDataAddr())
	for _, seen := range []string{n.GetStatus().GetAddr(), d.GetControlAddr()} {
		a, _ := netip.ParseAddr(call.Host(seen)) // an invalid address is not global
		if a.IsGlobalUnicast() && a != data && a.Is4() == data.Is4() && !slices.Contains(d.GetAddresses(), a.String()) && !nodeaddr.IsTunneled(seen) {
			return a.String()
		}
	}
	return ""
}
