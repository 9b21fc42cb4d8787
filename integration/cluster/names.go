package cluster

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/muster/muster/daemon/node"
	"github.com/muster/muster/ingress/dns/names"
)

// Names is the fake resolver for a node's tasks. Updates take effect after a delay. It outlives the
// daemon.
type Names struct {
	mu              sync.Mutex
	delay           time.Duration
	desired, active *names.Table
	working         bool
	named           func(index uint64)
}

func newNames() *Names {
	return &Names{delay: time.Millisecond, desired: names.Empty(), active: names.Empty()}
}

// change accepts an update.
func (n *Names) change(u *names.Update) (err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.desired, err = n.desired.Apply(u)
	n.workLocked()
	return err
}

func (n *Names) workLocked() {
	if n.working || n.desired == n.active {
		return
	}
	n.working = true
	time.AfterFunc(n.delay, n.apply)
}

// apply makes the resolver serve the latest table.
func (n *Names) apply() {
	n.mu.Lock()
	n.working, n.active = false, n.desired
	table, notify := n.active, n.named
	n.mu.Unlock()
	if notify != nil {
		notify(table.Index())
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.workLocked()
}

// serve connects the resolver to a new run of the daemon.
func (n *Names) serve(named func(index uint64)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.named = named
}

// SetDelay sets how long later changes take.
func (n *Names) SetDelay(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delay = d
}

// Ask returns the IPv4 addresses that a name resolves to for a task on the node.
func (n *Names) Ask(taskID, name string) (found []netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	q := dns.Question{Name: name + ".", Qtype: dns.TypeA, Qclass: dns.ClassINET}
	for _, rr := range n.active.Answer(n.active.Client(taskID), q).Records {
		if a, ok := rr.(*dns.A); ok {
			addr, _ := netip.AddrFromSlice(a.A)
			found = append(found, addr.Unmap())
		}
	}
	return found
}

// LeadsTo reports whether any name resolves to the task address.
func (n *Names) LeadsTo(a netip.Addr) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.ContainsFunc(n.active.Whole().Services, func(s names.Service) bool {
		return slices.ContainsFunc(s.Endpoints, func(e names.Endpoint) bool { return slices.Contains(e.Addrs, a) })
	})
}

// resolver connects one run of a daemon to the node's resolver.
type resolver struct {
	*Names
	dead <-chan struct{}
}

var _ node.Names = (*resolver)(nil)

// Change implements node.Names.
func (r *resolver) Change(u *names.Update) error {
	select {
	case <-r.dead:
		return nil
	default:
		return r.change(u)
	}
}

// Netns implements node.Names: there are no real namespaces.
func (*resolver) Netns(taskID string) string { return taskID }

// Probe implements node.Names: DNS works for every task.
func (*resolver) Probe(context.Context) []string { return nil }

// LookUp implements node.Names.
func (r *resolver) LookUp(_ context.Context, taskID, name string) ([]netip.Addr, error) {
	return r.Ask(taskID, name), nil
}
