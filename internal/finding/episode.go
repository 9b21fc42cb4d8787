package finding

import (
	"time"
)

// Episode distinguishes a symptom that keeps recurring from a single occurrence. The zero value has no occurrence.
type Episode struct{ first, last time.Time }

// Observe records the result of a probe, and reports whether the occurrences span at least minSpan. The episode ends
// with the first probe that finds no occurrence once maxGap has passed since the last.
func (e *Episode) Observe(hasOccurred bool, minSpan, maxGap time.Duration) bool {
	now := time.Now()
	switch {
	case hasOccurred && e.first.IsZero():
		*e = Episode{first: now, last: now}
	case hasOccurred:
		e.last = now
	case now.Sub(e.last) >= maxGap:
		*e = Episode{}
	}
	return e.IsOpen() && e.last.Sub(e.first) >= minSpan
}

// IsOpen reports whether an episode has started and not ended.
func (e *Episode) IsOpen() bool { return !e.first.IsZero() }
