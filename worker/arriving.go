package worker

import (
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/muster/muster/internal/sharded"
)

// arriving keeps the resolver from naming virtual addresses that the kernel does
// not hold yet: who looked one up a moment too early would find no route there.
// Until then the name of a service that gets one means what it did. Only one
// goroutine may use it, but for waits.
type arriving struct {
	services sharded.Map[*service] // as managers said them at the last look
	index    uint64                // of that
	earlier  map[string]earlier    // by state.ServiceKey
	waits    atomic.Bool           // there are some: look again when the kernel holds more
}

// earlier is a service as it was before the state of an index gave it an address.
type earlier struct {
	*service
	index uint64
}

// hold has the directory of an index name those services as they were whose new
// addresses the kernel, which holds another index, may lack. It returns up to which
// index the directory knows everything.
func (a *arriving) hold(d *directory, index, kernel uint64) (whole uint64) {
	if index != a.index {
		a.note(d.services, index)
	}
	whole = index
	for key, was := range a.earlier {
		if kernel >= was.index || d.services.Get(key) == nil {
			delete(a.earlier, key)
			continue
		}
		d.serving[key] = was.service
		whole = min(whole, was.index-1)
	}
	a.waits.Store(len(a.earlier) > 0)
	return whole
}

// note finds the services that got an address since the last look.
func (a *arriving) note(services sharded.Map[*service], index uint64) {
	for _, key := range services.Since(a.services) {
		before, now := a.services.Get(key), services.Get(key)
		if before == nil || now == nil || !gained(before.kernel.Virtual, now.kernel.Virtual) {
			continue
		}
		if was, held := a.earlier[key]; held {
			before = was.service
		}
		if a.earlier == nil {
			a.earlier = make(map[string]earlier)
		}
		a.earlier[key] = earlier{before, index}
	}
	a.services, a.index = services, index
}

// gained reports whether there is an address now that was not there before.
func gained(before, now []netip.Addr) bool {
	return slices.ContainsFunc(now, func(addr netip.Addr) bool { return !slices.Contains(before, addr) })
}
