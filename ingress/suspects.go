package ingress

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/muster/muster/ingress/internal/tunnel"
	"github.com/muster/muster/internal/wait"
)

// follow wakes the loops that a new Want concerns.
func (m *Monitor) follow(w *Want) {
	if w.Leaderless || slices.ContainsFunc(w.Nodes, func(n Node) bool { return n.Stale }) {
		m.suspected.Notify()
		m.signalsDue.Notify()
	}
}

// watchSuspects probes the nodes that may have failed, until ctx is done. Without such nodes, it sets no timer.
func (m *Monitor) watchSuspects(ctx context.Context) {
	var suspects tunnel.Suspects
	var slow <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.suspected:
		case <-slow:
			suspects.SkipToSlowRound()
		}
		start := time.Now()
		m.probeSuspects(ctx, &suspects)
		slow = nil
		switch {
		case suspects.IsEmpty():
			continue
		case suspects.AreLongSilent():
			slow = time.After(tunnel.SlowInterval)
		default:
			m.suspected.Notify()
		}
		wait.Sleep(ctx, tunnel.SuspectInterval-time.Since(start))
	}
}

// probeSuspects runs one round.
func (m *Monitor) probeSuspects(ctx context.Context, suspects *tunnel.Suspects) {
	p := m.plane
	w := p.want.Load()
	if w == nil {
		return
	}
	m.mu.Lock()
	missing := m.missing
	m.mu.Unlock()
	paths := suspects.Next(w, tunnel.Paths(w, p.cfg.Port), missing)
	if len(paths) > 0 && p.mtu.Load() > 0 {
		if answered, err := tunnel.PingOnce(ctx, p.cfg.Netns, w, paths); err != nil {
			p.log.DebugContext(ctx, "cannot probe the nodes without a session", "err", err)
		} else {
			suspects.Record(paths, answered)
		}
	}
	m.publishSuspects(ctx, suspects.Silent(), suspects.Responding())
}

func (m *Monitor) publishSuspects(ctx context.Context, silent map[string]bool, responding []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.Equal(responding, m.responding) {
		m.responding = responding
		m.signalsDue.Notify()
	}
	if !maps.Equal(silent, m.unreachable.Silent) {
		m.plane.log.InfoContext(ctx, "the set of silent nodes changed", "silent", len(silent))
		m.unreachable.Silent = silent
		m.changed.Notify()
	}
}
