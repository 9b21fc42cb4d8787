package upstream

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/internal/wait"
)

const (
	minBackoff = time.Second
	maxBackoff = 30 * time.Second
	// maxTrackedServers limits the number of tracked servers, because tasks can specify their own.
	maxTrackedServers = 1000
)

// health tracks the servers that recently failed to respond.
type health struct {
	mu sync.Mutex
	of map[server]state
}

// state is the backoff state of an unresponsive server. Other servers are tried first until the
// backoff expires.
type state struct {
	failed int
	until  time.Time
}

// attempt is a server to query, with its timeout.
type attempt struct {
	server
	timeout time.Duration
}

// order returns the servers in query order: as listed, but with recently unresponsive servers last.
func (h *health) order(servers []server, now time.Time) []attempt {
	h.mu.Lock()
	defer h.mu.Unlock()
	attempts := make([]attempt, len(servers))
	for i, s := range servers {
		attempts[i] = attempt{s, serverTimeout}
		if h.of[s].failed > 0 && len(servers) > 1 {
			attempts[i].timeout = silentServerTimeout
		}
	}
	slices.SortStableFunc(attempts, func(a, b attempt) int {
		return cmp.Compare(max(0, h.of[a.server].until.Sub(now)), max(0, h.of[b.server].until.Sub(now)))
	})
	return attempts
}

func (h *health) isSilent(s server) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.of[s].failed > 0
}

// record records whether a server responded.
func (h *health) record(s server, responded bool, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if responded {
		delete(h.of, s)
		return
	}
	if len(h.of) >= maxTrackedServers {
		clear(h.of) // safe, because later queries detect the unresponsive servers again
	}
	st := h.of[s]
	st.failed++
	st.until = now.Add(wait.Delay(minBackoff, maxBackoff, uint32(st.failed)))
	h.of[s] = st
}
