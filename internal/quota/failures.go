package quota

import (
	"sync"
	"time"
)

// maxSources limits the memory used by Failures. Additional sources are not counted.
const maxSources = 4096

// Failures limits how often each source may fail in a period. It is safe for concurrent use.
type Failures struct {
	limit  int
	period time.Duration

	mu     sync.Mutex
	since  time.Time
	failed map[string]int
}

// NewFailures returns a Failures that allows each source the given number of failures per period.
func NewFailures(limit int, period time.Duration) *Failures {
	return &Failures{limit: limit, period: period, failed: make(map[string]int)}
}

// Allow reports whether the source may try again.
func (f *Failures) Allow(source string, now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rollLocked(now)
	return f.failed[source] < f.limit
}

// Count records a failure of the source.
func (f *Failures) Count(source string, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rollLocked(now)
	if _, known := f.failed[source]; known || len(f.failed) < maxSources {
		f.failed[source]++
	}
}

// rollLocked starts a new period when the last one is over.
func (f *Failures) rollLocked(now time.Time) {
	if now.Sub(f.since) >= f.period {
		f.since = now
		clear(f.failed)
	}
}
