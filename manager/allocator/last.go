package allocator

import (
	"cmp"
	"iter"
	"net/netip"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// lastAssigned recovers the last address that the previous leader assigned in each network. That is the
// address of the newest task in the network.
func lastAssigned(tasks iter.Seq[*clusterpb.Task]) map[string]netip.Addr {
	last, newest := make(map[string]netip.Addr), make(map[string]*clusterpb.Task)
	for t := range tasks {
		for _, a := range t.GetAttachments() {
			id := a.GetNetworkId()
			order := compareCreated(t, newest[id])
			if order < 0 || len(a.GetAddresses()) == 0 {
				continue
			}
			// Among tasks created together, the highest address was assigned last.
			if addr, err := netip.ParseAddr(a.GetAddresses()[0]); err == nil && (order > 0 || last[id].Less(addr)) {
				last[id], newest[id] = addr, t
			}
		}
	}
	return last
}

func compareCreated(a, b *clusterpb.Task) int {
	x, y := a.GetCreatedAt(), b.GetCreatedAt()
	return cmp.Or(cmp.Compare(x.GetSeconds(), y.GetSeconds()), cmp.Compare(x.GetNanos(), y.GetNanos()))
}
