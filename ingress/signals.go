package ingress

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/namespace"
)

// signalInterval is the time between two offers or notices to a node. Each lasts for several intervals.
const signalInterval = 500 * time.Millisecond

// recipients are the indexes of the nodes that get each signal.
type recipients struct{ offers, notices []uint32 }

// sendSignals sends offers and notices to stale nodes until ctx is done. The first offer goes out immediately, and the
// first notice only after an interval, so that a node with a relay never fails its health URL.
func (m *Monitor) sendSignals(ctx context.Context) {
	p := m.plane
	var last recipients
	var next <-chan time.Time
	for {
		isDue := false
		select {
		case <-ctx.Done():
			return
		case <-next:
			isDue, next = true, nil
		case <-m.signalsDue:
		}
		w := p.want.Load()
		now := m.recipients(w)
		send := recipients{offers: without(now.offers, last.offers)}
		if isDue {
			newlyDown := without(now.notices, last.notices)
			send = recipients{offers: now.offers, notices: without(now.notices, newlyDown)}
			last.notices = now.notices
		}
		last.offers = now.offers
		if next == nil && !now.isEmpty() {
			next = time.After(signalInterval)
		}
		if send.isEmpty() {
			continue
		}
		if err := send.send(ctx, p.cfg.Netns, uint16(desired.VXLANPort(w, p.cfg.Port))); err != nil {
			p.log.DebugContext(ctx, "cannot signal the nodes without a session", "err", err)
		}
	}
}

// recipients returns the nodes to signal. A node gets offers only while it responds, because it would otherwise send its
// connections into a tunnel that works in one direction.
func (m *Monitor) recipients(w *Want) (r recipients) {
	isCurrent := m.plane.Trouble() == nil
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, n := range w.Nodes {
		if _, responds := slices.BinarySearch(m.responding, n.ID); !responds {
			continue
		}
		if isCurrent && slices.Contains(w.Relayed, n.ID) {
			r.offers = append(r.offers, n.Index)
		}
		if n.Down && !w.Leaderless {
			r.notices = append(r.notices, n.Index)
		}
	}
	return r
}

func without(indexes, omitted []uint32) []uint32 {
	return slices.DeleteFunc(slices.Clone(indexes), func(i uint32) bool { return slices.Contains(omitted, i) })
}

func (r recipients) isEmpty() bool { return len(r.offers)+len(r.notices) == 0 }

// send sends the signals to the VXLAN port of the nodes' tunnel addresses. Each address family has its own relay.
func (r recipients) send(ctx context.Context, netns string, port uint16) error {
	return namespace.In(netns, func() (failed error) {
		conn, err := new(net.ListenConfig).ListenPacket(ctx, "udp", ":0")
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }()
		write := func(signal reserved.Signal, to netip.Addr) error {
			_, err := conn.WriteTo(make([]byte, signal), net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, port)))
			return err
		}
		for _, index := range r.offers {
			failed = errors.Join(failed, write(reserved.Offer, reserved.Tunnel4(index)))
			_ = write(reserved.Offer, reserved.Tunnel6(index)) // the overlay may have no IPv6
		}
		for _, index := range r.notices {
			failed = errors.Join(failed, write(reserved.Notice, reserved.Tunnel4(index)))
		}
		return failed
	})
}
