package images

import (
	"sync"
	"time"
)

// watchdog detects a stalled transfer: calls are waiting for the remote side, and none of them has returned
// within the timeout. One silent stream is not a stall while other streams receive data. Time spent on
// unpacking does not count either.
type watchdog struct {
	timeout time.Duration

	mu      sync.Mutex
	timer   *time.Timer
	waiting int
}

func newWatchdog(timeout time.Duration, stalled func()) *watchdog {
	w := &watchdog{timeout: timeout, timer: time.AfterFunc(timeout, stalled)}
	w.timer.Stop()
	return w
}

// watch registers a call that waits for the remote side. When that call returns, the caller must run the
// function "done".
func (w *watchdog) watch() (done func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.waiting++; w.waiting == 1 {
		w.timer.Reset(w.timeout)
	}
	return w.done
}

func (w *watchdog) done() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.waiting--; w.waiting == 0 {
		w.timer.Stop()
	} else {
		w.timer.Reset(w.timeout)
	}
}
