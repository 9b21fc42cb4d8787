// Package repeat keeps repeated messages from flooding the logs.
package repeat

import (
	"sync"
	"time"
)

// Every is how long repeats of a message are suppressed.
const Every = 10 * time.Second

// maxDistinct is the number of distinct messages allowed per interval (see Every). Without this limit, a client could
// flood the log by varying its messages.
const maxDistinct = 1000

// Filter passes a repeated message once per interval (see Every). Its zero value is ready to use, and
// it is safe for concurrent use.
type Filter struct {
	mu   sync.Mutex
	seen map[string]*lastLogged
}

type lastLogged struct {
	at      time.Time
	skipped int
}

// Pass reports whether the message identified by key should be logged now, and how many times it
// was suppressed since it was last logged.
func (f *Filter) Pass(key string) (skipped int, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	if s := f.seen[key]; s != nil {
		if now.Sub(s.at) < Every {
			s.skipped++
			return 0, false
		}
		skipped = s.skipped
		*s = lastLogged{at: now}
		return skipped, true
	}
	if len(f.seen) >= maxDistinct {
		for k, s := range f.seen {
			if now.Sub(s.at) >= Every {
				delete(f.seen, k)
			}
		}
		if len(f.seen) >= maxDistinct {
			return 0, false
		}
	}
	if f.seen == nil {
		f.seen = make(map[string]*lastLogged)
	}
	f.seen[key] = &lastLogged{at: now}
	return 0, true
}
