package worker

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/muster/muster/ingress/dns/names"
)

// Names is the DNS resolver for the node's tasks. [dns.Feed] receives the records to serve. The implementation must
// call [Worker.Named] with the index of each update that it has applied.
type Names interface {
	// Change accepts an update without blocking. The first update is the complete state. The error
	// describes invalid entries, which are skipped.
	Change(u *names.Update) error
	// Netns is the path of a task's network namespace.
	Netns(taskID string) string
}

const (
	// lagLimit is how long the worker waits for the resolver before it acknowledges an index to the managers. The value
	// equals the time that a stopping task waits for the nodes' acknowledgments (leaveTimeout in worker/task). If the
	// resolver lags by more than lagLimit, the worker stops waiting for it. Until the resolver catches up, the worker
	// then acknowledges each index as soon as the kernel has applied that index.
	lagLimit = 5 * time.Second
	// resolverTimeout limits how long a task's start waits for the resolver.
	resolverTimeout = 5 * time.Second
)

// dnsSync is the worker's interface to the resolver of the node's tasks. It numbers its updates
// sequentially and sends each number in the update's index field, which the resolver acknowledges. These
// numbers are distinct from the indexes of the desired state.
type dnsSync struct {
	resolver Names // nil if tasks have no resolver
	log      *slog.Logger
	changed  func() // called when the result of appliedIndex may have changed

	mu       sync.Mutex
	sent     *directory // nil before the first update
	lastSent uint64     // the number of the last update
	acked    uint64     // the number of the last update that the resolver applied
	// open lists the updates that the resolver has not applied yet. index is the index of the last desired
	// state that the resolver has fully applied.
	open  []pendingUpdate
	index uint64
	// since maps each task to the number of the first update that included the task.
	since map[string]uint64
	moved chan struct{} // closed when the acked or since field changes
}

// pendingUpdate is an update that the resolver has not applied yet. index is the index of the desired
// state that the update produces.
type pendingUpdate struct {
	number, index uint64
	at            time.Time
}

func newDNSSync(resolver Names, log *slog.Logger, changed func()) *dnsSync {
	return &dnsSync{resolver: resolver, log: log, changed: changed, since: make(map[string]uint64), moved: make(chan struct{})}
}

// send updates the resolver to d, which reflects the desired state at index. It sends only the changes. Only one
// goroutine may call it.
func (n *dnsSync) send(d *directory, index uint64) {
	if n.resolver == nil || d == nil {
		return
	}
	if u := n.nextUpdate(d, index); u != nil {
		if err := n.resolver.Change(u); err != nil {
			n.log.Warn("some names are omitted from the DNS table", "err", err)
		}
	}
	n.changed()
}

// nextUpdate records d as sent and returns the update to send, or nil if nothing changed.
func (n *dnsSync) nextUpdate(d *directory, index uint64) *names.Update {
	n.mu.Lock()
	defer n.mu.Unlock()
	u := d.since(n.sent)
	n.sent = d
	switch {
	case u != nil:
		n.lastSent++
		u.Index = n.lastSent
		n.open = append(n.open, pendingUpdate{n.lastSent, index, time.Now()})
		time.AfterFunc(lagLimit, n.changed)
		for _, c := range u.Clients {
			if n.since[c.ID] == 0 {
				n.since[c.ID] = n.lastSent
			}
		}
		for _, id := range u.GoneClients {
			delete(n.since, id)
		}
		n.wake()
	case len(n.open) > 0:
		n.open[len(n.open)-1].index = index
	default:
		n.index = index
	}
	return u
}

// wake wakes all waiters. n.mu must be held.
func (n *dnsSync) wake() {
	close(n.moved)
	n.moved = make(chan struct{})
}

// acknowledge records that the resolver has applied the update with the given number.
func (n *dnsSync) acknowledge(number uint64) {
	n.mu.Lock()
	n.acked = number
	for len(n.open) > 0 && n.open[0].number <= number {
		n.index, n.open = n.open[0].index, n.open[1:]
	}
	n.wake()
	n.mu.Unlock()
	n.changed()
}

// appliedIndex returns the index up to which both the resolver and the kernel are current. kernel is the
// index that the kernel has applied.
func (n *dnsSync) appliedIndex(kernel uint64) uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.resolver == nil || len(n.open) > 0 && time.Since(n.open[0].at) >= lagLimit {
		return kernel
	}
	return min(kernel, n.index)
}

// awaitClient waits until a task can resolve names, for at most resolverTimeout.
func (n *dnsSync) awaitClient(ctx context.Context, taskID string) {
	if n.resolver == nil {
		return
	}
	timeout := time.NewTimer(resolverTimeout)
	defer timeout.Stop()
	for {
		n.mu.Lock()
		since, acked, moved := n.since[taskID], n.acked, n.moved
		n.mu.Unlock()
		if since > 0 && acked >= since {
			return
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return
		case <-timeout.C:
			n.log.Warn("starting a task before its DNS resolver is ready", "task", taskID, "waited", resolverTimeout)
			return
		}
	}
}
