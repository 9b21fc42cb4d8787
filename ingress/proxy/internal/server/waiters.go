package server

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/internal/wait"
)

// remindPeriod is how often services with waiting requests are reported again, in case waking them failed.
const remindPeriod = time.Second

// waiters counts the requests that wait for each service that is scaled to zero.
type waiters struct {
	added wait.Signal

	mu    sync.Mutex
	count map[string]int // by service ID
}

// add registers a waiting request until done is called.
func (w *waiters) add(serviceID string) (done func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.count[serviceID]++; w.count[serviceID] == 1 {
		w.added.Notify()
	}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.count[serviceID]--; w.count[serviceID] == 0 {
			delete(w.count, serviceID)
		}
	}
}

// next returns the services with waiting requests. It blocks until there is a new service or a reminder is due.
func (w *waiters) next(ctx context.Context) []string {
	var remind <-chan time.Time
	if len(w.services()) > 0 {
		remind = time.After(remindPeriod)
	}
	select {
	case <-w.added:
	case <-remind:
	case <-ctx.Done():
	}
	return w.services()
}

func (w *waiters) services() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Sorted(maps.Keys(w.count))
}
