package images

import (
	"context"
	"log/slog"
	"slices"
	"sync"

	"github.com/muster/muster/internal/wait"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// prefetcher fetches and unpacks the images for rollouts and failovers. It handles one image at a time, which leaves
// the other transfer slots to tasks. It tries each image once: after a failure, the task fetches the image itself, and
// reports the error.
type prefetcher struct {
	// ensure is [Store.Ensure], so a task that needs the image joins the transfer.
	ensure func(ctx context.Context, name string, source Source, auth string, progress func(Progress)) (*Image, error)
	log    *slog.Logger
	due    wait.Signal

	mu     sync.Mutex
	orders []*dispatchpb.ImagePrefetch
	// started holds the orders that are in progress or finished.
	started map[flightKey]context.CancelFunc
}

func prefetchKey(o *dispatchpb.ImagePrefetch) flightKey {
	return flightKey{o.GetImage(), o.GetRegistryAuth()}
}

// order replaces the orders, and cancels those that were withdrawn.
func (p *prefetcher) order(orders []*dispatchpb.ImagePrefetch) {
	p.mu.Lock()
	defer p.mu.Unlock()
	kept := make(map[flightKey]context.CancelFunc)
	for key, cancel := range p.started {
		if slices.ContainsFunc(orders, func(o *dispatchpb.ImagePrefetch) bool { return prefetchKey(o) == key }) {
			kept[key] = cancel
		} else {
			cancel()
		}
	}
	p.orders, p.started = orders, kept
	if len(orders) > len(kept) {
		p.due.Notify()
	}
}

// run carries out orders until ctx is done, and then clears them.
func (p *prefetcher) run(ctx context.Context) {
	defer p.order(nil)
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.due:
			p.fetchNext(ctx)
		}
	}
}

func (p *prefetcher) fetchNext(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	o := p.startNext(cancel)
	if o == nil {
		return
	}
	source := SourceOf(o.GetSource())
	source.Pull = o.GetPull()
	if _, err := p.ensure(ctx, o.GetImage(), source, o.GetRegistryAuth(), func(Progress) {}); err != nil && ctx.Err() == nil {
		p.log.WarnContext(ctx, "cannot prefetch an image", "image", o.GetImage(), "err", err)
	}
	p.due.Notify()
}

// startNext marks the first waiting order as started and returns it, or nil.
func (p *prefetcher) startNext(cancel context.CancelFunc) *dispatchpb.ImagePrefetch {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, o := range p.orders {
		if key := prefetchKey(o); p.started[key] == nil {
			p.started[key] = cancel
			return o
		}
	}
	return nil
}
