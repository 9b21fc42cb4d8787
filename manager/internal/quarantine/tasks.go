package quarantine

import (
	"net/netip"
	"time"

	"github.com/muster/muster/manager/allocator/ipam"
	"github.com/muster/muster/manager/control"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// Guard changes the scheduler so that it assigns a quarantined address only if the network has no other. It returns c,
// which is unchanged if t is nil.
func (t *Tracker) Guard(c *control.Controller) *control.Controller {
	if t == nil {
		return c
	}
	plan := c.Plan
	c.Plan = func(s *state.State, key string, now time.Time) ([]*raftpb.Change, time.Duration) {
		changes, again := plan(s, key, now)
		t.withLedger(now, func(l *ledger) { l.replaceAddresses(s, changes, now) })
		return changes, again
	}
	return c
}

// replaceAddresses edits the assignments among changes, which were planned for state s.
func (l *ledger) replaceAddresses(s *state.State, changes []*raftpb.Change, now time.Time) {
	if l.isEmpty(now) {
		return
	}
	r := replacer{ledger: l, state: s, now: now, taken: make(map[string]bool), walks: make(map[pool]*ipam.Walk)}
	for _, c := range changes {
		for _, addr := range network.Addresses(c.GetAssignTask().GetAttachments()) {
			r.taken[addr] = true
		}
	}
	for _, c := range changes {
		for _, a := range c.GetAssignTask().GetAttachments() {
			r.replace(a)
		}
	}
}

// replacer finds other addresses for the assignments of one plan.
type replacer struct {
	ledger *ledger
	state  *state.State
	now    time.Time
	taken  map[string]bool
	walks  map[pool]*ipam.Walk
}

// pool is the free hosts with a given risk or less, in a range of a network's host numbers.
type pool struct {
	network   string
	low, high uint32
	risk      risk
}

// replace gives an attachment the next free host with the lowest risk, unless its own risk is as low.
func (r *replacer) replace(a *clusterpb.Attachment) {
	var own []netip.Addr
	for _, text := range a.GetAddresses() {
		if addr, err := netip.ParseAddr(text); err == nil {
			own = append(own, addr)
		}
	}
	n, _ := r.state.Network(a.GetNetworkId())
	for lower := range r.ledger.riskOf(r.now, own...) {
		for _, p := range poolsFor(n, own[0], lower) {
			if addrs := r.take(n, p, own[0]); addrs != nil {
				a.Addresses = network.Attach(n.GetId(), addrs).GetAddresses()
				return
			}
		}
	}
}

// poolsFor returns the pools that may replace an address, in order. They exclude the ingress blocks of other nodes.
func poolsFor(n *clusterpb.Network, addr netip.Addr, most risk) (pools []pool) {
	hosts := network.HostsOf(n)
	if n.GetId() != network.Ingress {
		return []pool{{n.GetId(), network.FirstHost, hosts.Last, most}}
	}
	if first, ok := hosts.Block(hosts.BlockOwner(addr.String())); ok {
		pools = append(pools, pool{n.GetId(), first, first + network.BlockHosts - 1, most})
	}
	return append(pools, pool{n.GetId(), network.FirstHost, network.SharedHosts - 1, most})
}

// take returns the next host of a pool, or nil. The pool's first search starts after the given address.
func (r *replacer) take(n *clusterpb.Network, p pool, after netip.Addr) []netip.Addr {
	if r.walks[p] == nil {
		r.walks[p] = ipam.NewWalkWithin(network.HostsOf(n), p.low, p.high, after, func(addr netip.Addr) bool {
			return r.ledger.riskOf(r.now, addr) > p.risk || r.taken[addr.String()] || r.state.AddressUsed(addr.String())
		})
	}
	addrs := r.walks[p].Take()
	for _, addr := range addrs {
		r.taken[addr.String()] = true
	}
	return addrs
}
