package raftstore

import (
	"maps"
	"sync"
	"time"
)

// campaignWindow is how long an election counts as recent.
const campaignWindow = 10 * time.Minute

// campaigns counts the recent elections that a timeout caused. Only those start with a pre-vote; a leadership transfer
// does not. A member without a quorum repeats its pre-vote for the same term, which counts once.
type campaigns struct {
	mu    sync.Mutex
	terms map[uint64]time.Time // when a pre-vote for the term was last sent or received
}

func (c *campaigns) record(term uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.terms == nil {
		c.terms = make(map[uint64]time.Time)
	}
	c.terms[term] = time.Now()
	c.expire()
}

func (c *campaigns) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expire()
	return len(c.terms)
}

func (c *campaigns) expire() {
	maps.DeleteFunc(c.terms, func(_ uint64, at time.Time) bool { return time.Since(at) > campaignWindow })
}
