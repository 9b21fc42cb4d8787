package pathmtu

import (
	"slices"
	"time"

	"github.com/muster/muster/ingress/internal/tunnel"
)

const (
	// Batch is the number of paths that are surveyed together.
	Batch = 4
	// interval is the time between two batches of paths that already have a result.
	interval = 5 * time.Second
)

// Schedule surveys a new path immediately, and all other paths in turn. The zero value is ready to use.
type Schedule struct {
	surveyed map[tunnel.Key]time.Time
	last     time.Time
}

// Due returns the paths to survey now, and deletes the entries of removed paths.
func (s *Schedule) Due(paths []tunnel.Path, now time.Time) (due []tunnel.Path) {
	repeats := 0
	if now.Sub(s.last) >= interval {
		repeats = Batch
		s.last = now
	}
	before := s.surveyed
	s.surveyed = make(map[tunnel.Key]time.Time, len(paths))
	for i, p := range slices.SortedStableFunc(slices.Values(paths), func(a, b tunnel.Path) int { return before[a.Key].Compare(before[b.Key]) }) {
		s.surveyed[p.Key] = before[p.Key]
		if i < repeats || before[p.Key].IsZero() {
			s.surveyed[p.Key] = now
			due = append(due, p)
		}
	}
	return due
}
