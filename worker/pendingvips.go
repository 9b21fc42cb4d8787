package worker

import (
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/muster/muster/internal/sharded"
)

// pendingVIPs keeps a new VIP out of DNS until it is programmed in the kernel. Otherwise a client could
// resolve the VIP and find no route. While the VIP is pending, the service's name resolves as before. Only
// the waits field may be accessed concurrently.
type pendingVIPs struct {
	services sharded.Map[*service]      // as sent by managers, at the last check
	index    uint64                     // index of the last check
	earlier  map[string]previousService // by state.ServiceKey
	waits    atomic.Bool                // VIPs are pending: recheck when the kernel advances
}

// previousService is the version of a service from before it got a new VIP. index is the index of the
// desired state that added the VIP.
type previousService struct {
	*service
	index uint64
}

// withhold finds the services whose new VIPs may be missing from the kernel, and replaces them in d with their previous
// versions. index is the index of d, and kernel is the index that the kernel has applied. The result is the highest
// index that the modified d reflects completely.
func (a *pendingVIPs) withhold(d *directory, index, kernel uint64) (appliedIndex uint64) {
	if index != a.index {
		a.recordNew(d.services, index)
	}
	appliedIndex = index
	for key, was := range a.earlier {
		if kernel >= was.index || d.services.Get(key) == nil {
			delete(a.earlier, key)
			continue
		}
		d.serving[key] = was.service
		appliedIndex = min(appliedIndex, was.index-1)
	}
	a.waits.Store(len(a.earlier) > 0)
	return appliedIndex
}

// recordNew records the services that gained a VIP since the last check.
func (a *pendingVIPs) recordNew(services sharded.Map[*service], index uint64) {
	for _, key := range services.Since(a.services) {
		before, now := a.services.Get(key), services.Get(key)
		if before == nil || now == nil || !gainedAddress(before.kernel.Virtual, now.kernel.Virtual) {
			continue
		}
		if was, pending := a.earlier[key]; pending {
			before = was.service
		}
		if a.earlier == nil {
			a.earlier = make(map[string]previousService)
		}
		a.earlier[key] = previousService{before, index}
	}
	a.services, a.index = services, index
}

// gainedAddress reports whether the current list has an address that is missing from the earlier list.
func gainedAddress(before, now []netip.Addr) bool {
	return slices.ContainsFunc(now, func(addr netip.Addr) bool { return !slices.Contains(before, addr) })
}
