package engine

import (
	"context"
	"sync"
)

// workers runs an engine's background goroutines. Its zero value is ready for use.
type workers struct {
	mu      sync.Mutex
	cancels map[*context.CancelFunc]struct{}
	closed  bool
	wg      sync.WaitGroup
}

// start calls f in a goroutine, with a context that outlives ctx and is canceled by stop or by close. After close,
// start does nothing: the next daemon resumes the work.
func (w *workers) start(ctx context.Context, f func(context.Context)) (stop context.CancelFunc) {
	ctx, stop = context.WithCancel(context.WithoutCancel(ctx))
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return stop
	}
	if w.cancels == nil {
		w.cancels = make(map[*context.CancelFunc]struct{})
	}
	w.cancels[&stop] = struct{}{}
	w.wg.Go(func() {
		f(ctx)
		stop()
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.cancels, &stop)
	})
	return stop
}

// close cancels the goroutines and waits for them.
func (w *workers) close() {
	w.mu.Lock()
	w.closed = true
	for cancel := range w.cancels {
		(*cancel)()
	}
	w.mu.Unlock()
	w.wg.Wait()
}
