package worker

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/proto/lifecycle"
)

const (
	// restartGrace is how long a peer whose daemon has announced a stop is treated like any other. A stopping task waits
	// longer than that for the peer, so a relay is in place before the peer's tables lead to a stopped task.
	restartGrace = 3 * time.Second
	// returnLinger is how long relayed connections are accepted after a peer's return. It exceeds an offer's lifetime.
	returnLinger = 10 * time.Second
	// guardLinger is the time that a down peer gets to apply its update after its return.
	guardLinger = 500 * time.Millisecond
	// electionGrace is how long a manager without a session keeps relaying, so that an election changes nothing.
	electionGrace = 10 * time.Second
)

// stalePeers completes a Want for the peers that have no session. See "Stale nodes" in ingress/DESIGN.md.
type stalePeers struct {
	byID map[string]*stalePeer
	// endpointsIndex is the last value of desiredState.endpointsIndex, and endpointsChanged is when it changed.
	endpointsIndex   uint64
	endpointsChanged time.Time
}

// stalePeer is a peer that has no session, or has just returned.
type stalePeer struct {
	// since and isDown are from the peer's last entry without a session.
	since  time.Time
	isDown bool
	// noticed and returned are this node's times of the start and the end of that state.
	noticed, returned time.Time
}

// isManager reports whether a node may relay for others.
func (h *desiredState) isManager(nodeID string) bool {
	return feature.StaleNodes.In(h.settings) && slices.Contains(h.settings.GetManagerIds(), nodeID)
}

// unreachable returns the nodes to avoid. A peer counts as silent only while it or this node has no session. A down peer
// that is not probed always does: because it was replaced, or because there are no probes.
func (w *Worker) unreachable(h *desiredState, isLeaderless bool) (u ingress.Unreachable) {
	if w.cfg.Paths != nil {
		u = w.cfg.Paths.Unreachable()
	}
	silent := replacedPeers(h, w.dataAddr)
	for id, p := range h.peers {
		isSuspect := p.GetStaleSince() != nil || isLeaderless
		isPresumedDead := w.cfg.Paths == nil && p.GetDown()
		if u.Silent[id] && isSuspect || isPresumedDead {
			silent[id] = true
		}
	}
	u.Silent = silent
	return u
}

// track follows the peers of h. It calls wake when one of their periods ends.
func (s *stalePeers) track(h *desiredState, now time.Time, wake func()) {
	if s.byID == nil {
		s.byID = make(map[string]*stalePeer)
	}
	if h.endpointsIndex != s.endpointsIndex {
		s.endpointsIndex, s.endpointsChanged = h.endpointsIndex, now
	}
	for id, p := range h.peers {
		known := s.byID[id]
		switch isStale := p.GetStaleSince() != nil; {
		case isStale && (known == nil || known.hasReturned()):
			s.byID[id] = &stalePeer{since: p.GetStaleSince().AsTime(), isDown: p.GetDown(), noticed: now}
			time.AfterFunc(restartGrace, wake)
		case isStale:
			known.since, known.isDown = p.GetStaleSince().AsTime(), p.GetDown()
		case known != nil && !known.applies(now):
			delete(s.byID, id)
		case known != nil && !known.hasReturned():
			known.returned = now
			time.AfterFunc(guardLinger, wake)
			time.AfterFunc(returnLinger, wake)
		}
	}
	maps.DeleteFunc(s.byID, func(id string, _ *stalePeer) bool { return h.peers[id] == nil })
}

func (p *stalePeer) hasReturned() bool { return !p.returned.IsZero() }

// applies reports whether the peer's connections may come through a relay.
func (p *stalePeer) applies(now time.Time) bool {
	if p.hasReturned() {
		return now.Sub(p.returned) < returnLinger
	}
	return p.isDown || now.Sub(p.noticed) >= restartGrace
}

// isGuarded reports whether the peer is kept from the addresses that it has not received.
func (p *stalePeer) isGuarded(now time.Time) bool {
	return !p.hasReturned() || p.isDown && now.Sub(p.returned) < guardLinger
}

// apply completes w, which was computed from h. mayRelay is true if this node can serve the visitors of others.
func (s *stalePeers) apply(w *ingress.Want, h *desiredState, silent map[string]bool, mayRelay bool, wake func()) {
	now := time.Now()
	s.track(h, now, wake)
	if len(s.byID) == 0 {
		return
	}
	replaced := replacedPeers(h, cmp.Or(w.Self.Public, w.Self.Underlay).String())
	w.Nodes = slices.DeleteFunc(w.Nodes, func(n ingress.Node) bool { return replaced[n.ID] })
	for i := range w.Nodes {
		n := &w.Nodes[i]
		p := s.byID[n.ID]
		n.Stale = p != nil && p.applies(now)
		if !n.Stale || !p.isGuarded(now) {
			continue
		}
		if n.Down && silent[n.ID] {
			n.Silent, n.Attachments, n.Blocks, n.Retired = true, nil, nil, nil
			continue
		}
		if addrs := allocatedAfter(h, p.since); len(addrs) > 0 {
			w.Unknown = append(w.Unknown, ingress.Unknown{Index: n.Index, Addrs: addrs, Down: n.Down})
		}
		// A relayed connection depends on this node for as long as it lasts, so do not relay without need.
		isOutdated := p.isDown || s.endpointsChanged.After(p.noticed.Add(-time.Second))
		if mayRelay && isOutdated && !p.hasReturned() {
			w.Relayed = append(w.Relayed, n.ID)
		}
	}
}

// replacedPeers returns the IDs of the down peers whose hosts have joined again as other nodes, or as this one.
func replacedPeers(h *desiredState, dataAddr string) map[string]bool {
	ids := make(map[string]bool)
	var addrs, keys map[string]bool // of the live nodes; built on demand
	for id, p := range h.peers {
		if !p.GetDown() {
			continue
		}
		if addrs == nil {
			addrs, keys = map[string]bool{dataAddr: true}, make(map[string]bool)
			for _, live := range h.peerList() {
				addrs[live.GetDataAddr()], keys[string(live.GetWireguardKey())] = true, len(live.GetWireguardKey()) > 0
			}
		}
		if keys[string(p.GetWireguardKey())] || addrs[p.GetDataAddr()] && !p.kernel.NoInbound {
			ids[id] = true
		}
	}
	return ids
}

// allocatedAfter returns the sorted addresses that this node may serve to another, and that got their owners after the
// given time: those of its tasks and containers, and all VIPs.
func allocatedAfter(h *desiredState, since time.Time) (addrs []netip.Addr) {
	add := func(at *timestamppb.Timestamp, list []string) {
		if at != nil && at.AsTime().After(since) {
			addrs = append(addrs, parseAddrs(list)...)
		}
	}
	for _, assigned := range h.tasks {
		t := assigned.GetTask()
		if lifecycle.Ended(t.GetStatus().GetState()) {
			continue
		}
		for _, a := range t.GetAttachments() {
			add(cmp.Or(a.GetAllocatedAt(), t.GetAssignedAt()), a.GetAddresses())
		}
	}
	for _, e := range h.settings.GetEndpoints() {
		add(e.GetAllocatedAt(), e.GetAddresses())
	}
	for _, s := range h.services.All() {
		add(s.GetAllocatedAt(), s.GetVirtual())
		add(s.GetAllocatedAt(), s.GetFormer())
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return slices.Compact(addrs)
}

// mayRelay reports whether this node is a manager that is fit to serve the visitors of another node.
func (w *Worker) mayRelay(h *desiredState) bool {
	isCurrent := h.index > 0 && w.DisconnectedFor() < electionGrace
	return h.isManager(w.cfg.NodeID) && isCurrent && !slices.Contains(h.settings.GetWithdrawnNodes(), w.cfg.NodeID)
}
