// Package hold queues the first packets of connections to services that are scaled to zero. The packets wait in a
// kernel queue while a replica is requested from the managers. The packets then traverse the node's rules again as if
// they had just arrived.
package hold

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/internal/wait"
)

const (
	// tick is the polling interval while packets are waiting.
	tick = 100 * time.Millisecond
	// maxRetry is the maximum backoff before the queue is reopened.
	maxRetry = time.Minute
	// maxCalls limits concurrent calls to the managers.
	maxCalls = 2
)

// Config configures a Holder.
type Config struct {
	// Netns is the path of the network namespace; empty for the process's namespace.
	Netns string
	// Wake requests a replica of each service and must apply its own timeout. It is called again
	// every few seconds while packets wait.
	Wake func(ctx context.Context, serviceIDs []string) error
	Log  *slog.Logger
}

// Holder manages the queued packets of one node.
type Holder struct {
	cfg     Config
	open    func(ctx context.Context, netns string, packets chan<- packet, failed func(error)) (queue, error)
	changed wait.Signal // holds a token if services changed

	mu       sync.Mutex
	services map[Destination]string
	failure  error // result of the last attempt to open the queue
}

// New returns a holder that does nothing until it is run.
func New(cfg Config) *Holder {
	return &Holder{cfg: cfg, open: openQueue, changed: wait.NewSignal(), services: make(map[Destination]string)}
}

// Replace updates the destinations whose packets the kernel queues. It removes the destinations in the
// first map and adds those in the second map. If the first map is nil, it removes all previous
// destinations. Both maps have service IDs as their values.
func (h *Holder) Replace(was, is map[Destination]string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.services)+len(is) == 0 {
		return
	}
	if was == nil {
		clear(h.services)
	}
	for d := range was {
		delete(h.services, d)
	}
	maps.Copy(h.services, is)
	h.changed.Notify()
}

// Trouble returns the error that prevents packets from being held, or nil. It also returns nil if no service needs its
// packets held.
func (h *Holder) Trouble() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.services) == 0 {
		return nil
	}
	return h.failure
}

// serviceOf returns the service that a packet has to wait for, or "".
func (h *Holder) serviceOf(p packet) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return cmp.Or(h.services[p.address], h.services[p.port])
}

// Run holds packets until ctx is done. It does not open the kernel queue until the first
// destination is set.
func (h *Holder) Run(ctx context.Context) {
	select {
	case <-ctx.Done():
		return
	case <-h.changed:
	}
	for retry := tick; ; retry = wait.Double(retry, tick, maxRetry) {
		err := h.serve(ctx)
		if ctx.Err() != nil {
			return
		}
		h.cfg.Log.WarnContext(ctx, "connections through this node do not wake services", "retry_in", retry, "err", err)
		if !wait.Sleep(ctx, retry) {
			return
		}
	}
}

// serve holds packets until ctx is done or the queue fails.
func (h *Holder) serve(ctx context.Context) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	packets := make(chan packet)
	q, err := h.open(ctx, h.cfg.Netns, packets, stop)
	h.mu.Lock()
	h.failure = err
	h.mu.Unlock()
	if err != nil {
		return err
	}
	defer q.Close()
	b := backlog{serviceOf: h.serviceOf, lines: make(map[string]*serviceQueue), verdict: func(id uint32, verdict int) {
		if err := q.SetVerdict(id, verdict); err != nil {
			stop(err)
		}
	}}
	var waking errgroup.Group
	waking.SetLimit(maxCalls)
	defer waking.Wait() //nolint:errcheck // the goroutines log their own errors
	wake := func(ids []string) bool {
		return waking.TryGo(func() error {
			if err := h.cfg.Wake(ctx, ids); err != nil && ctx.Err() == nil {
				h.cfg.Log.WarnContext(ctx, "connections are waiting for services that could not be woken", "services", len(ids), "err", err)
			}
			return nil
		})
	}
	var due <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case p := <-packets:
			b.add(p, time.Now())
		case <-h.changed:
			b.release(time.Now())
		case <-due:
			due = nil
			b.release(time.Now())
		}
		b.wake(wake, time.Now())
		if due == nil && len(b.lines) > 0 {
			due = time.After(tick)
		}
	}
}
