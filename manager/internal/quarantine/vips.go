package quarantine

import (
	"context"
	"net/netip"
	"slices"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// The state machine chooses VIPs and the addresses of standalone containers itself, at a cursor in each network. Managers
// of an older release must choose the same. The leader therefore moves the cursor past quarantined addresses before a
// write, with a command that all releases apply alike: it creates and deletes an endpoint for each address to skip.

const (
	// maxSkips limits the addresses that are skipped in one network for one write.
	maxSkips = 1000
	// placeholder is the ID and the name of the endpoint. No state ever contains it.
	placeholder = "quarantine"
)

// Store is a store whose requests get quarantined VIPs last.
type Store struct {
	*raftstore.Store

	tracker *Tracker
}

// Store returns the store for the handlers of users' requests.
func (t *Tracker) Store() Store { return Store{t.store, t} }

// ProposeRequest is like [raftstore.Store.ProposeRequest].
func (s Store) ProposeRequest(ctx context.Context, r state.Request, changes ...*raftpb.Change) (objectID string, err error) {
	t := s.tracker
	var isEmpty bool
	t.withLedger(time.Now(), func(l *ledger) { isEmpty = l.isEmpty(time.Now()) })
	mayGetQuarantined := !isEmpty && len(movedCursors(s.State(), changes)) > 0
	if mayGetQuarantined && t.cursors.Acquire(ctx, 1) == nil {
		defer t.cursors.Release(1)
		if err := t.moveCursors(ctx, changes); err != nil {
			t.log.InfoContext(ctx, "cannot skip the quarantined addresses", "err", err)
		}
	}
	return s.Store.ProposeRequest(ctx, r, changes...)
}

// moveCursors skips the addresses that the changes should not get.
func (t *Tracker) moveCursors(ctx context.Context, changes []*raftpb.Change) error {
	s, now := t.store.State(), time.Now()
	var skips []*raftpb.Change
	for id, last := range movedCursors(s, changes) {
		n, _ := s.Network(id)
		var count int
		t.withLedger(now, func(l *ledger) { count = l.countSkips(s, n, last, now) })
		put := state.PutEndpoint(t.store.ID(), &clusterpb.NodeEndpoint{Id: placeholder, NetworkId: id, Names: []string{placeholder}})
		skips = append(skips, slices.Repeat([]*raftpb.Change{put, state.DeleteEndpoint(t.store.ID(), placeholder)}, count)...)
	}
	// Drop the values of ctx, or the audit log would record this command as the user's request.
	anonymous, cancel := context.WithCancel(context.Background())
	defer cancel()
	stop := context.AfterFunc(ctx, cancel)
	defer stop()
	return t.store.Propose(anonymous, skips...) //nolint:contextcheck // see above
}

// movedCursors returns the last address that the changes would allocate in each existing network, by network ID.
func movedCursors(s *state.State, changes []*raftpb.Change) map[string]string {
	after := s
	for _, c := range changes {
		var err error
		if after, err = raftstore.DryRun(after, c); err != nil {
			return nil
		}
	}
	moved := make(map[string]string)
	for n := range after.Networks() {
		if old, exists := s.Network(n.GetId()); exists && old.GetLastVirtual() != n.GetLastVirtual() {
			moved[n.GetId()] = n.GetLastVirtual()
		}
	}
	return moved
}

// countSkips returns how many free hosts to skip for the lowest risk, for a write that would allocate those up to last.
func (l *ledger) countSkips(s *state.State, n *clusterpb.Network, last string, now time.Time) int {
	hosts := network.HostsOf(n)
	cursor, _ := netip.ParseAddr(n.GetLastVirtual())
	start, _ := hosts.Number(cursor)
	isUsed := func(addr netip.Addr) bool { return s.AddressUsed(addr.String()) }
	var needed int
	totals := []risk{0} // totals[i] is the sum of the risks of the first i free hosts
	for addrs := range hosts.Below(start) {
		if !slices.ContainsFunc(addrs, isUsed) {
			totals = append(totals, totals[len(totals)-1]+l.riskOf(now, addrs...))
		}
		if addrs[0].String() == last {
			needed = len(totals) - 1
		}
		if len(totals) > needed+maxSkips {
			break
		}
	}
	var best int
	for skip := range len(totals) - needed {
		if totals[skip+needed]-totals[skip] < totals[best+needed]-totals[best] {
			best = skip
		}
	}
	return best
}
