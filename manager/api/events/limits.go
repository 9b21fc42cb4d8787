package events

import (
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/muster/muster/proto/event"
)

// The rate limit for one node's reports. Each report is a log entry on every manager, so a report counts as at least
// minCost events.
const (
	notesPerSecond = 20
	notesBurst     = 5 * event.MaxNotes
	minCost        = 10
)

// limits holds a token bucket for each node that has reported lately.
type limits struct {
	mu     sync.Mutex
	byNode map[string]*rate.Limiter
}

func (l *limits) allow(nodeID string, notes int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byNode == nil {
		l.byNode = make(map[string]*rate.Limiter)
	}
	if l.byNode[nodeID] == nil {
		// Delete the full buckets: a node without a bucket gets a full one on its next report.
		maps.DeleteFunc(l.byNode, func(_ string, b *rate.Limiter) bool { return b.Tokens() >= notesBurst })
		l.byNode[nodeID] = rate.NewLimiter(notesPerSecond, notesBurst)
	}
	return l.byNode[nodeID].AllowN(time.Now(), max(notes, minCost))
}
