package auditlog

import (
	"fmt"
	"sync"
	"time"

	auditpb "github.com/muster/muster/proto/audit/v1"
	callpb "github.com/muster/muster/proto/call/v1"
)

// limitPeriod is the time for which a limit holds.
const limitPeriod = time.Minute

// limit bounds the records that each caller adds to a series, and counts the rest.
type limit struct {
	// each is how many records a caller gets in a period. Beyond so many callers, all
	// further ones count as one.
	each, callers int

	mu     sync.Mutex
	counts map[caller]*count
}

// caller is a user or a node by its name, or a stranger by its address.
type caller struct{ user, source string }

type count struct {
	n    int
	over time.Time // when the limit was passed
}

func (l *limit) allow(who caller) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.counts == nil {
		l.counts = make(map[caller]*count)
	}
	if l.counts[who] == nil && len(l.counts) >= l.callers {
		who = caller{}
	}
	if l.counts[who] == nil {
		l.counts[who] = new(count)
	}
	c := l.counts[who]
	if c.n++; c.n == l.each+1 {
		c.over = time.Now()
	}
	return c.n <= l.each
}

// reset begins the next period, and returns a gap for each caller that was over the limit.
func (l *limit) reset(log *Log) (gaps []*auditpb.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for who, c := range l.counts {
		if c.n <= l.each {
			continue
		}
		gap := log.gap(c.over, uint64(c.n-l.each), fmt.Sprintf("more than %d callers in a minute", l.callers))
		if who != (caller{}) {
			gap.Call, gap.Error = &callpb.Attribution{User: who.user, Source: who.source}, fmt.Sprintf("more than %d such calls in a minute", l.each)
		}
		gaps = append(gaps, gap)
	}
	l.counts = nil
	return gaps
}
