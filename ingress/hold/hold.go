// Package hold keeps the first packets of connections to services that are scaled to
// zero. They wait in a queue of the kernel while managers are asked for a replica, and
// then pass the node's rules again as if they had just arrived.
package hold

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// tick is how often waiting packets are looked at, if there are any.
	tick = 100 * time.Millisecond
	// maxRetry bounds the pause before the queue is opened again.
	maxRetry = time.Minute
	// maxCalls is how many calls to managers may be under way.
	maxCalls = 2
)

// Config is what a Holder needs.
type Config struct {
	// Netns is the path of the network namespace; empty for that of the process.
	Netns string
	// Wake asks for a replica of each service, and bounds how long that takes. It is
	// called again every few seconds while packets wait.
	Wake func(ctx context.Context, serviceIDs []string) error
	Log  *slog.Logger
}

// Holder looks after the packets that wait on one node.
type Holder struct {
	cfg     Config
	open    func(ctx context.Context, netns string, packets chan<- packet, failed func(error)) (queue, error)
	changed chan struct{} // holds a token if services did

	mu       sync.Mutex
	services map[Destination]string
	failure  error // of the last attempt to open the queue
}

// New returns a holder that does nothing until it is run.
func New(cfg Config) *Holder {
	return &Holder{cfg: cfg, open: openQueue, changed: make(chan struct{}, 1), services: make(map[Destination]string)}
}

// Replace says that the kernel now queues packets for the destinations of is, each with
// the id of its service, in place of those of was; a nil was stands for all.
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
	select {
	case h.changed <- struct{}{}:
	default:
	}
}

// Trouble returns why packets are not held although some should be, or nil.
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

// Run holds packets until ctx is done. It leaves the kernel alone until there is a first
// destination.
func (h *Holder) Run(ctx context.Context) {
	select {
	case <-ctx.Done():
		return
	case <-h.changed:
	}
	for retry := tick; ; retry = min(2*retry, maxRetry) {
		err := h.serve(ctx)
		if ctx.Err() != nil {
			return
		}
		h.cfg.Log.WarnContext(ctx, "connections through this node do not wake services", "retry_in", retry, "err", err)
		select {
		case <-ctx.Done():
			return
		case <-time.After(retry):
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
	b := backlog{serviceOf: h.serviceOf, lines: make(map[string]*line), verdict: func(id uint32, verdict int) {
		if err := q.SetVerdict(id, verdict); err != nil {
			stop(err)
		}
	}}
	var waking errgroup.Group
	waking.SetLimit(maxCalls)
	defer waking.Wait() //nolint:errcheck // they log what fails
	wake := func(ids []string) bool {
		return waking.TryGo(func() error {
			if err := h.cfg.Wake(ctx, ids); err != nil && ctx.Err() == nil {
				h.cfg.Log.WarnContext(ctx, "connections wait for services that could not be woken", "services", len(ids), "err", err)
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
