package auditlog

import (
	"fmt"
	"sync"
	"time"

	auditpb "github.com/muster/muster/proto/audit/v1"
	callpb "github.com/muster/muster/proto/call/v1"
)

// limitPeriod is the rate limit window.
const limitPeriod = time.Minute

// limit rate-limits the records that each caller adds to a series, and counts the dropped records.
type limit struct {
	// each is the number of records allowed per caller and period. callers is the number of callers
	// that are tracked separately. All additional callers share one limit.
	each, callers int

	mu     sync.Mutex
	counts map[caller]*count
}

// caller identifies a user or a node by name, or an unauthenticated client by address.
type caller struct{ user, source string }

type count struct {
	n    int
	over time.Time // when the limit was exceeded
}

func (l *limit) allow(key caller) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.counts == nil {
		l.counts = make(map[caller]*count)
	}
	if l.counts[key] == nil && len(l.counts) >= l.callers {
		key = caller{}
	}
	if l.counts[key] == nil {
		l.counts[key] = new(count)
	}
	c := l.counts[key]
	if c.n++; c.n == l.each+1 {
		c.over = time.Now()
	}
	return c.n <= l.each
}

// reset starts the next period and returns a gap record for each caller that exceeded the limit. A gap record holds the
// number of dropped records.
func (l *limit) reset(log *Log) (gaps []*auditpb.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, c := range l.counts {
		if c.n <= l.each {
			continue
		}
		gap := log.gap(c.over, uint64(c.n-l.each), fmt.Sprintf("more than %d callers in a minute", l.callers))
		if key != (caller{}) {
			gap.Call, gap.Error = &callpb.Attribution{User: key.user, Source: key.source}, fmt.Sprintf("more than %d such calls in a minute", l.each)
		}
		gaps = append(gaps, gap)
	}
	l.counts = nil
	return gaps
}
