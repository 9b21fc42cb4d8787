// Package dnsfeed lets the cluster's worker and the node's bridge networks share one DNS resolver.
package dnsfeed

import (
	"slices"
	"sync"

	"github.com/muster/muster/ingress/dns"
	"github.com/muster/muster/ingress/dns/names"
)

// Feed merges the updates of two sources, the worker and the bridge networks, into one table. A Feed lives as long as
// the daemon.
type Feed struct {
	*dns.Feed

	mu      sync.Mutex
	last    uint64          // the index of the last update
	pending []pendingUpdate // ordered by index
}

// pendingUpdate is an update that the resolver has not applied yet.
type pendingUpdate struct {
	index   uint64
	applied func()
}

// New returns a feed. It sets cfg.Applied.
func New(cfg dns.FeedConfig) *Feed {
	f := &Feed{}
	cfg.Applied = func(index uint64, _ map[string]string) { f.acknowledge(index) }
	f.Feed = dns.NewFeed(cfg)
	return f
}

// Send passes a source's update to the resolver without blocking, and calls applied once the update is in effect. A
// source's first update must have Whole set. Such an update replaces only that source's entries. The error describes
// invalid entries, which are skipped.
func (f *Feed) Send(from names.Source, u names.Update, applied func()) error {
	if u.Whole {
		u.Keep = slices.DeleteFunc([]names.Source{names.Cluster, names.Standalone}, func(s names.Source) bool { return s == from })
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last++
	u.Index = f.last
	f.pending = append(f.pending, pendingUpdate{f.last, applied})
	return f.Change(&u)
}

// acknowledge runs the callbacks of the updates up to index, in order.
func (f *Feed) acknowledge(index uint64) {
	f.mu.Lock()
	n := 0
	for n < len(f.pending) && f.pending[n].index <= index {
		n++
	}
	done := f.pending[:n]
	f.pending = f.pending[n:]
	f.mu.Unlock()
	for _, p := range done {
		p.applied()
	}
}
