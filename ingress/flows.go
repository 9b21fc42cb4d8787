package ingress

import (
	"context"
	"net/netip"

	"github.com/muster/muster/ingress/census"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/flows"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/internal/wait"
)

// Connections counts the open TCP connections to the addresses of a task on this node, regardless
// of the original destination and the source. It excludes the task's connections to itself. A drain
// waits for this count to reach zero. UDP is connectionless and is not counted. On a node with many
// flows, the call takes seconds; see package census.
func (p *Plane) Connections(ctx context.Context, addrs []netip.Addr) (total int, err error) {
	counts, err := p.connections.Count(ctx, addrs)
	for _, n := range counts {
		total += n
	}
	return total, err
}

// sweepFlows deletes the remaining stale conntrack entries, one resync interval after a change. Each change deletes the
// entries that it makes stale. However, a packet that was in flight during the change may then create another one.
func (p *Plane) sweepFlows(ctx context.Context) {
	latest := func() *Want { return desired.WithoutNetworks(p.want.Load(), p.tasks.ExcludedNetworks()) }
	for delay := p.cfg.Resync; ; {
		select {
		case <-ctx.Done():
			return
		case <-p.unswept:
		}
		if !wait.Sleep(ctx, delay) {
			return
		}
		if p.Index() == 0 {
			continue // nothing is programmed yet
		}
		err := p.in(func(k *kernel.Handle) error {
			start := census.ThreadTime()
			defer func() { delay = max(p.cfg.Resync, resyncIntervalFactor*(census.ThreadTime()-start)) }()
			return flows.DeleteStale(k, nil, latest)
		})
		if err != nil && ctx.Err() == nil {
			p.log.WarnContext(ctx, "stale conntrack entries may remain", "err", err)
			p.unswept.Notify()
		}
	}
}
