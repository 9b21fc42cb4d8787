package ipam

import (
	"net/netip"
	"slices"

	"github.com/muster/muster/proto/network"
)

// Walk iterates over the free hosts of a network, each once. It goes upward from the last assigned
// host and wraps around to the lowest, so a freed address is not reused for a long time.
type Walk struct {
	hosts network.Hosts
	used  func(netip.Addr) bool
	low   uint32       // lowest host number
	at    uint32       // last host number checked
	left  uint32       // number of hosts not yet checked
	found []netip.Addr // addresses returned by Next and not yet consumed by Take
}

// NewWalk returns a Walk that starts after the address last. If last is not a host address, the Walk starts at the
// lowest host.
func NewWalk(hosts network.Hosts, last netip.Addr, used func(netip.Addr) bool) *Walk {
	return NewWalkWithin(hosts, network.FirstHost, hosts.Last, last, used)
}

// NewWalkWithin is like NewWalk, but only for the host numbers from low to high.
func NewWalkWithin(hosts network.Hosts, low, high uint32, last netip.Addr, used func(netip.Addr) bool) *Walk {
	hosts.Last = min(hosts.Last, high)
	w := &Walk{hosts: hosts, used: used, low: low, at: hosts.Last}
	if hosts.Last >= low {
		w.left = hosts.Last - low + 1
	}
	if n, ok := hosts.Number(last); ok && n >= low {
		w.at = n
	}
	return w
}

// Next returns the addresses of the next free host, IPv4 then IPv6, or nil if there is none. It
// returns the same addresses until Take is called.
func (w *Walk) Next() []netip.Addr {
	for ; w.found == nil && w.left > 0; w.left-- {
		if w.at++; w.at > w.hosts.Last {
			w.at = w.low
		}
		if addrs := w.hosts.At(w.at); !slices.ContainsFunc(addrs, w.used) {
			w.found = addrs
		}
	}
	return w.found
}

// Take returns the same addresses as Next and advances past them.
func (w *Walk) Take() []netip.Addr {
	addrs := w.Next()
	w.found = nil
	return addrs
}
