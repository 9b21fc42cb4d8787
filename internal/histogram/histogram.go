// Package histogram records how long operations take. It lets a node's components measure
// themselves without depending on a metrics library or a registry.
package histogram

import (
	"sync"
	"time"
)

// Buckets is the number of buckets with an upper bound.
const Buckets = 16

// Bound is the upper bound of bucket i: 250 µs for the first, doubling up to 8.192 s.
func Bound(i int) time.Duration { return 250 * time.Microsecond << i }

// Counts is a snapshot of a histogram.
type Counts struct {
	// AtMost[i] is how many operations took no longer than Bound(i).
	AtMost [Buckets]uint64
	// Count and Sum cover all operations.
	Count uint64
	Sum   time.Duration
}

// Histogram counts durations. The zero value is empty and safe for concurrent use.
type Histogram struct {
	mu     sync.Mutex
	counts Counts
}

// Since records the time elapsed since the given start time.
func (h *Histogram) Since(start time.Time) {
	took := time.Since(start)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.counts.Count++
	h.counts.Sum += took
	for i := Buckets - 1; i >= 0 && took <= Bound(i); i-- {
		h.counts.AtMost[i]++
	}
}

// Counts returns a snapshot of the histogram.
func (h *Histogram) Counts() Counts {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.counts
}
