package quarantine

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/muster/muster/internal/dispatch/stalepeer"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

const (
	// detectionLeases is an upper bound of the lease durations for which a node is silent before it is marked down. A
	// leader that has lost all other nodes waits longest.
	detectionLeases = 7
	// maxOutages limits the memory. Later nodes share the last outage.
	maxOutages = 8
)

// risk is the likelihood that a node's tables list a free address under its previous owner.
type risk int

const (
	unlisted risk = iota
	// recent addresses may be listed by a node that is not marked down yet, or has just returned.
	recent
	// listed addresses were in use when a node lost its session.
	listed
)

// outage has the addresses that were in use when some unguarded nodes lost their sessions.
type outage struct {
	// Index is the log index of the state in which the outage was recorded.
	Index uint64              `json:"index"`
	Nodes []string            `json:"nodes"`
	Addrs map[netip.Addr]bool `json:"addresses"`
}

// ledger derives the risk of each address from a sequence of states. It does no I/O.
type ledger struct {
	state *state.State
	// allHandle is the result of [stalepeer.AllHandle] for state.
	allHandle bool
	outages   []*outage
	// isUnsaved is set when outages changes.
	isUnsaved bool
	// recentUntil has the time at which each recent address becomes unlisted, and lastExpiry has the latest of them.
	recentUntil map[netip.Addr]time.Time
	lastExpiry  time.Time
	nextPrune   time.Time
}

// newLedger returns a ledger that starts at state s, with the outages of an earlier process.
func newLedger(s *state.State, saved []*outage, now time.Time) *ledger {
	l := &ledger{state: s, outages: saved, recentUntil: make(map[netip.Addr]time.Time)}
	l.followNodes(now)
	return l
}

// advance moves to state s, which differs from the previous one in the objects of refs.
func (l *ledger) advance(s *state.State, refs map[state.Ref]struct{}, now time.Time) {
	before, changesNodes := l.state, false
	l.state = s
	tracksReleases := !l.allHandle || len(l.outages) > 0
	for ref := range refs {
		changesNodes = changesNodes || ref.Kind == state.KindNode
		if tracksReleases {
			l.recordReleases(addressesOf(before, ref), now)
		}
	}
	if changesNodes {
		l.followNodes(now)
	}
	if now.After(l.nextPrune) {
		maps.DeleteFunc(l.recentUntil, func(_ netip.Addr, until time.Time) bool { return !now.Before(until) })
		l.nextPrune = now.Add(l.detectionTime())
	}
}

func (l *ledger) detectionTime() time.Duration {
	return detectionLeases * spec.HeartbeatLease * spec.HeartbeatPeriod(l.state.Cluster().GetSpec())
}

// recordReleases marks the addresses as recent that have no owner any more.
func (l *ledger) recordReleases(addrs []string, now time.Time) {
	for _, text := range addrs {
		if addr, err := netip.ParseAddr(text); err == nil && !l.state.AddressUsed(text) {
			l.markRecent(addr, now)
		}
	}
}

func (l *ledger) markRecent(addr netip.Addr, now time.Time) {
	l.lastExpiry = now.Add(l.detectionTime())
	l.recentUntil[addr] = l.lastExpiry
}

// followNodes ends and starts outages.
func (l *ledger) followNodes(now time.Time) {
	l.allHandle = stalepeer.AllHandle(l.state.Nodes())
	l.endOutages(now)
	var lost []string
	for n := range l.state.Nodes() {
		hasLostSession := lifecycle.Down(n) || n.GetStatus().GetState() == clusterpb.NodeStatus_STATE_DISCONNECTED
		isRecorded := func(o *outage) bool { return slices.Contains(o.Nodes, n.GetId()) }
		if hasLostSession && l.isUnguarded(n) && !slices.ContainsFunc(l.outages, isRecorded) {
			lost = append(lost, n.GetId())
		}
	}
	if len(lost) > 0 {
		l.startOutage(lost, now)
	}
}

// isUnguarded reports whether a node, which may be nil, has tables from which its peers do not protect themselves.
func (l *ledger) isUnguarded(n *clusterpb.Node) bool {
	return n.GetDescription().GetDataAddr() != "" && !stalepeer.IsGuarded(n, func() bool { return l.allHandle })
}

// endOutages drops the nodes that have returned, were removed or are guarded, and the outages that have no node left.
func (l *ledger) endOutages(now time.Time) {
	isOver := func(id string) bool {
		n, _ := l.state.Node(id)
		return lifecycle.Connected(n) || !l.isUnguarded(n)
	}
	for _, o := range l.outages {
		isReplay := l.state.Index < o.Index // a manager that starts passes through earlier states
		if isReplay || !slices.ContainsFunc(o.Nodes, isOver) {
			continue
		}
		o.Nodes = slices.DeleteFunc(o.Nodes, isOver)
		l.isUnsaved = true
		if len(o.Nodes) > 0 {
			continue
		}
		for addr := range o.Addrs { // the node has yet to apply its update
			l.markRecent(addr, now)
		}
	}
	l.outages = slices.DeleteFunc(l.outages, func(o *outage) bool { return len(o.Nodes) == 0 })
}

func (l *ledger) startOutage(nodes []string, now time.Time) {
	if len(l.outages) < maxOutages {
		l.outages = append(l.outages, &outage{Addrs: make(map[netip.Addr]bool)})
	}
	o := l.outages[len(l.outages)-1]
	o.Index = max(o.Index, l.state.Index)
	o.Nodes = append(o.Nodes, nodes...)
	for _, ref := range l.state.Refs() {
		for _, text := range addressesOf(l.state, ref) {
			if addr, err := netip.ParseAddr(text); err == nil {
				o.Addrs[addr] = true
			}
		}
	}
	for addr, until := range l.recentUntil {
		if now.Before(until) {
			o.Addrs[addr] = true
		}
	}
	l.isUnsaved = true
}

func (l *ledger) cloneOutages() (clones []*outage) {
	for _, o := range l.outages {
		clones = append(clones, &outage{Index: o.Index, Nodes: slices.Clone(o.Nodes), Addrs: maps.Clone(o.Addrs)})
	}
	return clones
}

// isEmpty reports whether all addresses are unlisted.
func (l *ledger) isEmpty(now time.Time) bool {
	return len(l.outages) == 0 && !now.Before(l.lastExpiry)
}

// riskOf returns the highest risk among the addresses of one host.
func (l *ledger) riskOf(now time.Time, addrs ...netip.Addr) (highest risk) {
	for _, addr := range addrs {
		if slices.ContainsFunc(l.outages, func(o *outage) bool { return o.Addrs[addr] }) {
			return listed
		}
		if now.Before(l.recentUntil[addr]) {
			highest = recent
		}
	}
	return highest
}

// ownsAddresses reports whether objects of the ref's kind have addresses.
func ownsAddresses(ref state.Ref) bool {
	return ref.Kind == state.KindTask || ref.Kind == state.KindService || ref.Kind == state.KindBalancer || ref.Kind == state.KindNode
}

// addressesOf returns the addresses that an object has in state s. A node has those of its standalone containers.
func addressesOf(s *state.State, ref state.Ref) (addrs []string) {
	switch ref.Kind {
	case state.KindTask:
		if t, _ := s.Task(ref.ID); !lifecycle.Ended(t.GetStatus().GetState()) {
			return network.Addresses(t.GetAttachments())
		}
	case state.KindService:
		svc, _ := s.Service(ref.ID)
		return network.Addresses(svc.GetVirtual())
	case state.KindBalancer:
		b, _ := state.Balancer(s, ref.ID)
		return b.GetVirtual().GetAddresses()
	case state.KindNode:
		n, _ := s.Node(ref.ID)
		for _, e := range n.GetEndpoints() {
			addrs = append(addrs, e.GetAddresses()...)
		}
	default:
	}
	return addrs
}
