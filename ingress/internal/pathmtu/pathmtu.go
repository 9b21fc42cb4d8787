// Package pathmtu measures the path MTU to other nodes with echo requests through the tunnel, and schedules these
// measurements, which are called surveys.
package pathmtu

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/muster/muster/ingress/echo"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/internal/tunnel"
)

// Limit describes the packet sizes that a path carries, in bytes. It is zero if the path supports the overlay's MTU.
type Limit struct {
	// MTU is the largest packet that arrives without fragmentation.
	MTU int
	// Lost is the overlay's MTU if packets of that size are lost, and 0 if they arrive in fragments.
	Lost int
}

// Limits holds the limits of paths.
type Limits map[tunnel.Key]Limit

// Apply returns the Want with the discovered path MTUs.
func Apply(w *desired.Want, limits Limits) *desired.Want {
	next := *w
	next.Nodes = slices.Clone(w.Nodes)
	for i := range next.Nodes {
		n := &next.Nodes[i]
		n.PathMTU = limits[tunnel.KeyOf(n, reserved.Overlay)].MTU
		n.EncryptedPathMTU = limits[tunnel.KeyOf(n, reserved.EncryptedOverlay)].MTU
	}
	return &next
}

// Update merges a survey's results into the previous limits, and returns the non-zero limits of all paths. A path
// without a result keeps its limit.
func (l Limits) Update(found Limits, all []tunnel.Path) Limits {
	next := make(Limits)
	for _, p := range all {
		if limit, ok := l[p.Key]; ok {
			next[p.Key] = limit
		}
	}
	maps.Copy(next, found)
	maps.DeleteFunc(next, func(_ tunnel.Key, limit Limit) bool { return limit == Limit{} })
	return next
}

// Survey returns the limits of the paths that respond. If a path still has its limit from before, one round of probes
// confirms it.
func Survey(ctx context.Context, netns string, w *desired.Want, paths []tunnel.Path, before Limits) (Limits, error) {
	found := make(Limits)
	err := tunnel.In(netns, paths, func(o tunnel.Overlays) error {
		searches := make([]search, len(paths))
		for i, p := range paths {
			searches[i] = newSearch(o[p.Device].MTU, before[p.Key])
			stop := queryRouters(p, searches[i].full)
			defer stop()
		}
		for slices.ContainsFunc(searches, func(s search) bool { return len(s.sizes) > 0 }) {
			var probes [][]echo.Request
			for i, s := range searches {
				for _, size := range s.sizes {
					probes = append(probes, o.Attempts(w, paths[i], size))
				}
			}
			got, err := echo.Try(ctx, probes)
			if err != nil {
				return err
			}
			for i, s := range searches {
				searches[i] = s.next(got[:len(s.sizes)])
				got = got[len(s.sizes):]
			}
		}
		for i, s := range searches {
			if s.largest > 0 {
				found[paths[i].Key] = s.limit(reportedMTU(paths[i], s.full))
			}
		}
		return nil
	})
	return found, err
}

// search finds the largest packet that a path carries. Each round repeats the largest size that has arrived and the
// full size, so that a short outage is not taken for a limit.
type search struct {
	full    int   // the overlay's MTU
	largest int   // the largest size that arrived in the last round, or 0
	sizes   []int // the ascending sizes of the next round; empty at the end
	rounds  int
}

func newSearch(full int, before Limit) search {
	if before.Lost == full {
		return search{full: full, sizes: []int{tunnel.SmallEcho, before.MTU, before.MTU + 1, full}}
	}
	return search{full: full, sizes: []int{tunnel.SmallEcho, full}}
}

// next returns the search after a round. arrived is indexed like s.sizes.
func (s search) next(arrived []bool) search {
	const parts, maxRounds = 40, 6 // two divisions suffice for Ethernet
	if len(s.sizes) == 0 {
		return s
	}
	next, lost := search{full: s.full, rounds: s.rounds + 1}, 0
	for i, size := range s.sizes {
		if arrived[i] {
			next.largest, lost = size, 0
		} else {
			lost = cmp.Or(lost, size)
		}
	}
	if next.largest == 0 || lost <= next.largest+1 || next.rounds == maxRounds {
		return next
	}
	for size := next.largest; size < lost; size += (lost - next.largest + parts - 1) / parts {
		next.sizes = append(next.sizes, size)
	}
	next.sizes = slices.Compact(append(next.sizes, lost, s.full))
	return next
}

// limit combines the result with the MTU that routers have reported.
func (s search) limit(reported int) Limit {
	switch {
	case s.largest < s.full:
		return Limit{MTU: min(s.largest, reported), Lost: s.full}
	case reported < s.full:
		return Limit{MTU: reported}
	}
	return Limit{}
}
