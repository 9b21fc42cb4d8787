package raftstore

import (
	"sync"
	"time"
)

// gate counts in-flight calls into raft. Raft must not be stopped before they return, because some
// calls would then block forever.
type gate struct {
	mu     sync.Mutex
	closed bool
	calls  int
	empty  chan struct{} // created by close, closed once no call is left
}

// enter reports whether a call may start. If it returns true, the caller must call leave.
func (g *gate) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return false
	}
	g.calls++
	return true
}

func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.calls--
	if g.calls == 0 && g.empty != nil {
		close(g.empty)
	}
}

// close rejects new calls and reports whether the in-flight calls finished within timeout.
func (g *gate) close(timeout time.Duration) bool {
	g.mu.Lock()
	g.closed = true
	g.empty = make(chan struct{})
	if g.calls == 0 {
		close(g.empty)
	}
	g.mu.Unlock()

	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-g.empty:
		return true
	case <-timer.C:
		return false
	}
}
