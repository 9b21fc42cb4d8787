package worker

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/api/feature"
)

// attemptHolder is a Plane that can hold back connection attempts; see [ingress.Plane.HoldAttempts].
type attemptHolder interface {
	HoldAttempts(ctx context.Context, w *ingress.Want) (release func(outdated map[netip.Addr]bool) error, err error)
}

var _ attemptHolder = (*ingress.Plane)(nil)

// attemptHold keeps a returning node from reaching reused addresses through its outdated tables, in a cluster whose
// other nodes do not reject such connections. See "Stale nodes" in ingress/DESIGN.md.
type attemptHold struct {
	// index is the index of the session's full assignments, until the node has applied it. Otherwise it is 0.
	index atomic.Uint64

	mu      sync.Mutex
	release func(outdated map[netip.Addr]bool) error // nil without a hold
	before  *desiredState                            // at the start of the hold
}

// holdAttempts starts a hold before a registration, which makes the peers accept this node's frames again.
func (w *Worker) holdAttempts(ctx context.Context, h *desiredState) {
	plane, ok := w.cfg.Plane.(attemptHolder)
	if !ok || feature.StaleNodes.In(h.settings) {
		return
	}
	want := wantOf(h, nil, w.cfg.NodeID, cmp.Or(w.cfg.PrivateAddr, w.dataAddr))
	a := &w.attemptHold
	a.mu.Lock()
	defer a.mu.Unlock()
	a.index.Store(0)
	if want == nil || a.release != nil { // a hold continues across redirects
		return
	}
	release, err := plane.HoldAttempts(ctx, want)
	if err != nil {
		w.cfg.Log.InfoContext(ctx, "cannot hold back connection attempts during the registration", "err", err)
	}
	if release != nil {
		a.release, a.before = release, h
	}
}

// releaseIfCurrent ends the hold if the given index, which the kernel, the resolver and the proxy have applied, is
// current. It does not wait for the release.
func (w *Worker) releaseIfCurrent(index uint64) {
	a := &w.attemptHold
	awaited := a.index.Load()
	if awaited == 0 || index < awaited || !a.index.CompareAndSwap(awaited, 0) {
		return
	}
	a.mu.Lock() // before the goroutine starts, so that it cannot end the hold of a later registration
	go func() {
		defer a.mu.Unlock()
		a.end(w.currentDesired(), w.cfg.Log)
	}()
}

// releaseAttempts ends the hold, if there is one.
func (w *Worker) releaseAttempts() {
	w.attemptHold.mu.Lock()
	defer w.attemptHold.mu.Unlock()
	w.attemptHold.end(w.currentDesired(), w.cfg.Log)
}

// end is like Worker.releaseAttempts. The caller must hold a.mu.
func (a *attemptHold) end(now *desiredState, log *slog.Logger) {
	if a.release == nil {
		return
	}
	if err := a.release(outdatedAddrs(a.before, now)); err != nil {
		log.Warn("pending connection attempts may be delayed, or reach a reused address", "err", err)
	}
	a.release, a.before = nil, nil
}

// outdatedAddrs returns the VIPs and task addresses that no longer belong to the same service.
func outdatedAddrs(before, now *desiredState) map[netip.Addr]bool {
	outdated := make(map[netip.Addr]bool)
	for _, key := range now.services.Since(before.services) {
		lost := before.services.Get(key).addrs()
		kept := now.services.Get(key).addrs()
		maps.DeleteFunc(lost, func(a netip.Addr, _ bool) bool { return kept[a] })
		maps.Copy(outdated, lost)
	}
	return outdated
}

// addrs returns the addresses to which the names of a service resolve. s may be nil.
func (s *service) addrs() map[netip.Addr]bool {
	all := make(map[netip.Addr]bool)
	if s == nil {
		return all
	}
	list := slices.Concat(s.GetVirtual(), s.GetFormer())
	for _, e := range slices.Concat(s.GetEndpoints(), s.GetUnready()) {
		list = append(list, e.GetAddresses()...)
	}
	for _, a := range parseAddrs(list) {
		all[a] = true
	}
	return all
}
