package flows

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/conntrack"
	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/internal/set"
)

// relays are the managers through which this node's flows may go, from a time at which it had no session.
type relays struct {
	tunnels set.Set[netip.Addr]
	marks   set.Set[uint32]
	// own are this node's tunnel addresses.
	own set.Set[netip.Addr]
	// areNeeded is set while this node has no session.
	areNeeded bool
}

func relaysOf(w *desired.Want) relays {
	r := relays{tunnels: make(set.Set[netip.Addr]), marks: make(set.Set[uint32]), areNeeded: w.Leaderless}
	r.own = set.Of([]netip.Addr{reserved.Tunnel4(w.Self.Index), reserved.Tunnel6(w.Self.Index)})
	for _, n := range w.Nodes {
		if desired.MayRelay(n) {
			r.tunnels.Add(reserved.Tunnel4(n.Index))
			r.tunnels.Add(reserved.Tunnel6(n.Index))
			r.marks.Add(reserved.NodeMark(n.Index))
		}
	}
	return r
}

// loses reports whether one of the earlier managers can no longer relay.
func (r relays) loses(before relays) bool { return len(before.marks.Minus(r.marks)) > 0 }

// isRelayed reports whether this node has passed a flow to a relay: translated to the relay's tunnel address, or
// untranslated to a VIP.
func (s *classifier) isRelayed(f *conntrack.Flow) bool {
	server := f.Server.Addr()
	if f.Called == f.Server {
		return s.virtual[server] != nil
	}
	return cidr.Contains(tunnelRanges, server) && !s.relays.own.Has(server)
}

// tunnelRanges contain the nodes' addresses on the first overlay.
var tunnelRanges = reserved.TunnelRanges()[:2] //nolint:gochecknoglobals // a constant that is read for each flow

// hasLostRelay reports whether a relayed flow is stale. A UDP flow also is once this node has a session again, because it
// would depend on its relay for as long as it is busy. A change's partial Want omits the unchanged managers.
func (s *classifier) hasLostRelay(f *conntrack.Flow) bool {
	has := func(r relays) bool {
		return r.tunnels.Has(f.Server.Addr()) || f.Called == f.Server && r.marks.Has(f.Mark)
	}
	if s.before != nil {
		return has(s.before.relays) && !has(s.relays)
	}
	return !has(s.relays) || f.Protocol == unix.IPPROTO_UDP && !s.relays.areNeeded
}

// isCutOff reports whether a change has removed a task that may still run, because its node is down.
func (s *classifier) isCutOff(task netip.Addr) bool {
	return s.before != nil && s.before.onDown.Has(task) && !s.tasks[task]
}

// losesClients reports whether a change has cut off a task.
func (s *classifier) losesClients() bool {
	for task := range s.before.onDown {
		if s.isCutOff(task) {
			return true
		}
	}
	return false
}
