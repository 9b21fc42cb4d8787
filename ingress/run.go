package ingress

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/ingress/census"
	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/flows"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/plan"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/internal/watch"
	"github.com/muster/muster/ingress/ruleset"
	"github.com/muster/muster/internal/host/kernelnet"
	"github.com/muster/muster/internal/host/sysctl"
	"github.com/muster/muster/internal/wait"
)

// Backoff limits for retrying a failed apply.
const (
	minRetry = 100 * time.Millisecond
	maxRetry = 10 * time.Second
)

// Run reconciles the kernel with the latest desired state until ctx is done. It does so on every
// change, when it detects an external change to the kernel, and on a timer. The kernel state
// remains after Run returns.
func (p *Plane) Run(ctx context.Context) error {
	runtime.LockOSThread() // the thread's CPU time is measured
	defer runtime.UnlockOSThread()
	defer p.startLoops(ctx)()
	timer := time.NewTimer(p.cfg.Resync)
	defer timer.Stop()
	var retry time.Duration
	lastLogged := "" // the last reason logged
	var pace pace
	var cooldown <-chan time.Time // delay after the last change
	for {
		full, changed := false, p.changed
		if cooldown != nil {
			changed = nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-cooldown:
			cooldown = nil
			continue
		case <-changed:
		case <-p.watcher.Changed():
			if retry == 0 && p.needsResync(ctx) { // a pending retry resyncs anyway
				timer.Reset(pace.wait(time.Now()))
			}
			continue
		case <-timer.C:
			full = true
		}
		begin, repairs, before := time.Now(), p.Repairs(), p.spent.Load()
		spent := func() time.Duration { return time.Duration(p.spent.Load() - before) }
		if full && retry == 0 && p.verify(ctx) {
			pace.recordResync(begin, time.Now(), spent(), false)
			timer.Reset(max(p.cfg.Resync, resyncIntervalFactor*spent()))
			continue
		}
		err := p.apply(ctx, full || retry > 0)
		cooldown = time.After(delayAfterChange(spent()))
		if full || retry > 0 {
			pace.recordResync(begin, time.Now(), spent(), p.Repairs() > repairs)
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			retry = wait.Double(retry, minRetry, maxRetry)
			if reason := err.Error(); reason != lastLogged { // skip repeats
				lastLogged = reason
				p.log.WarnContext(ctx, "data plane will retry", "in", retry, "err", err)
			}
			timer.Reset(retry)
		case full || retry > 0:
			retry, lastLogged = 0, ""
			timer.Reset(max(p.cfg.Resync, resyncIntervalFactor*spent()))
		}
	}
}

// startLoops starts the background loops, which run until ctx is done. The returned function waits
// for them.
func (p *Plane) startLoops(ctx context.Context) (join func()) {
	var wg sync.WaitGroup
	wg.Go(func() { p.watcher.Run(ctx) })
	wg.Go(func() { p.encryption.Run(ctx) })
	wg.Go(func() { p.holder.Run(ctx) })
	wg.Go(func() { p.sweepFlows(ctx) })
	wg.Go(func() { p.monitor.ping(ctx) })
	wg.Go(func() { p.monitor.survey(ctx) })
	wg.Go(func() { p.monitor.watchSuspects(ctx) })
	wg.Go(func() { p.monitor.sendSignals(ctx) })
	return wg.Wait
}

// needsResync reports whether the kernel notifications indicate that a part of the desired state may have been deleted
// or modified.
func (p *Plane) needsResync(ctx context.Context) bool {
	release, err := p.lockKernel(ctx) // wait until a change in progress has updated p.known
	if err != nil {
		return false
	}
	defer release()
	deletions, others := p.watcher.Take()
	return others || p.known == nil || slices.ContainsFunc(deletions, p.isDesired)
}

// isDesired reports whether the deleted or overwritten entry may be part of the desired state.
func (p *Plane) isDesired(l watch.Deletion) bool {
	switch {
	case l.Neighbor.IP.IsValid():
		return !p.known.HasEntry(l.Neighbor.IP, l.Neighbor.MAC)
	case l.Replaced:
		return !p.known.HasRoute(l.Route) && p.known.Selects(l.Route)
	case l.Link == "" && p.known.HasRoute(l.Route):
		return true
	}
	return slices.ContainsFunc(p.knownWant.Tasks, func(t Task) bool {
		is := reserved.TaskLink(t.ID) == l.Link || slices.ContainsFunc(desired.TaskAddrs(t), func(a netip.Addr) bool { return cidr.Host(a.Unmap()) == l.Route.Dst })
		return is && !p.isTerminating(t.ID)
	})
}

// apply programs the current Want into the kernel. If full is set or the kernel state is unknown, apply reads that
// state first.
func (p *Plane) apply(ctx context.Context, full bool) error {
	w := p.want.Load()
	if w == nil {
		return nil
	}
	defer p.syncs.Since(time.Now())
	attachErr, err := p.applyWant(ctx, w, full)
	p.failure.Store(&err)
	p.unswept.Notify()
	return errors.Join(err, attachErr)
}

// Trouble returns the reason why the kernel does not match the desired state, or nil. A failure to
// attach a task is reported for that task instead.
func (p *Plane) Trouble() error {
	if err := p.failure.Load(); err != nil && *err != nil {
		return *err
	}
	if w := p.want.Load(); w != nil && desired.AllEncrypted(w.Networks) {
		return p.encryption.Trouble()
	}
	return nil
}

// applyWant applies w. It returns task attachment errors in attachErr, separately from other
// errors.
func (p *Plane) applyWant(ctx context.Context, w *Want, full bool) (attachErr, err error) {
	if err := desired.Validate(w); err != nil {
		return nil, err
	}
	release, err := p.lockKernel(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	do := func(k *kernel.Handle) (err error) {
		start := census.ThreadTime()
		defer func() { p.spent.Add(int64(census.ThreadTime() - start)) }()
		attachErr, err = p.applyKernel(ctx, k, w, full)
		return err
	}
	err = p.in(do)
	if errors.Is(err, ruleset.ErrNoZones) {
		p.noZones = true
		p.log.WarnContext(ctx, "connections with the same source address and port will fail if they reach one task through two different nodes", "err", err)
		err = p.in(do)
	}
	if err != nil {
		return attachErr, err
	}
	p.index.Store(w.Index)
	if p.cfg.Applied != nil {
		p.cfg.Applied(w.Index)
	}
	return attachErr, nil
}

func (p *Plane) applyKernel(ctx context.Context, k *kernel.Handle, w *Want, full bool) (attachErr, err error) {
	if w, err = p.excludeOverlapping(k, w, full); err != nil {
		return nil, err
	}
	if full || p.known == nil {
		if err := p.updatePerimeter(k); err != nil {
			return nil, err
		}
	}
	f, err := p.facts(k, w)
	if err != nil {
		return nil, err
	}
	p.encryption.Set(plan.WireGuard(w, f))
	s, err := p.stepTo(ctx, k, w, f, full)
	if err != nil {
		return nil, err
	}
	if !full || len(netstate.Differences(s.have, s.want, s.tables)) > 0 {
		p.known = nil // unknown until the apply succeeds
	}
	on, err := k.Apply(s.have, s.want, s.tables)
	if on != nil {
		if s.oldWant == nil && err == nil {
			p.exemptFromDocker()
		}
		p.watcher.SetOverlays(on)
		p.mtu.Store(int64(s.want.Devices[Overlay].MTU))
		p.readyOnce.Do(func() { close(p.ready) })
		attachErr = p.attachMissing(ctx, k, w, s.oldWant == nil)
	}
	if err != nil {
		return attachErr, err
	}
	wasLeaderless := p.knownWant != nil && p.knownWant.Leaderless
	p.known, p.knownWant, p.knownFacts = s.known, w, f
	p.holder.Replace(plan.HeldDestinations(s.oldWant), plan.HeldDestinations(s.newWant))
	if s.oldWant == nil || flows.MayBeStale(s.have, s.want, s.tables) {
		err = flows.DeleteStale(k, s.oldWant, func() *Want { return s.newWant })
		if wasLeaderless {
			err = errors.Join(err, flows.DeleteUnanswered(w))
		}
	}
	return attachErr, err
}

// step is a transition of the kernel state. It covers either the complete state or only the parts
// that a change affects.
type step struct {
	have, want *netstate.State
	tables     netstate.TableChanges
	known      *netstate.State // the complete kernel state afterward
	// oldWant and newWant are the Wants from which the states in the fields "have" and "want" were built. oldWant is
	// nil if the "have" state was read from the kernel.
	oldWant, newWant *Want
}

func (p *Plane) stepTo(ctx context.Context, k *kernel.Handle, w *Want, f plan.Facts, full bool) (s step, err error) {
	if p.known != nil && !full && f == p.knownFacts {
		if c, ok := desired.ChangeOf(p.knownWant, w); ok {
			s = step{have: plan.Elements(c.Old, f), want: plan.Elements(c.New, f), known: p.known, oldWant: c.Old, newWant: c.New}
			s.tables = p.known.Patch(s.have, s.want)
			return s, nil
		}
	}
	s = step{have: p.known, want: plan.Build(w, f), oldWant: p.knownWant, newWant: w}
	if full || p.known == nil {
		s.oldWant = nil
		if s.have, err = k.Read(s.want); err != nil {
			return s, err
		}
		p.tasks.IgnoreConfined(s.have, w)
		if p.known != nil {
			p.countRepairs(ctx, netstate.Drift(s.have, p.known))
			if len(p.known.Rules.Minus(s.have.Rules)) > 0 {
				p.lostRules.Store(true)
			}
		}
	}
	s.want.KeepSlots(s.have)
	s.known, s.tables = s.want, netstate.DiffTables(s.have, s.want)
	return s, nil
}

func (p *Plane) facts(k *kernel.Handle, w *Want) (plan.Facts, error) {
	if missing := kernelnet.MissingForIPv6(); len(missing) > 0 && w.Self.Underlay.Unmap().Is6() {
		return plan.Facts{}, fmt.Errorf("the data path uses IPv6, but the kernel is missing CONFIG_%s", missing[0].Option)
	}
	dev, err := k.Underlay(w.Self.Underlay)
	if err != nil {
		return plan.Facts{}, err
	}
	filter, err := sysctl.Read(sysctl.RPFilterAll)
	loose, unknown := sysctl.Read("net/netfilter/nf_conntrack_tcp_loose") // missing until conntrack is in use
	f := plan.Facts{
		Underlay: dev.Name, MTU: dev.MTU, IPv6: k.IPv6, Zones: !p.noZones, StrictRPFilter: filter == "1",
		NoPickup: unknown == nil && loose == "0", Proxy: w.Proxy, VNI: p.cfg.VNI, Port: desired.VXLANPort(w, p.cfg.Port),
		Perimeter: p.perimeter.Load(), DenyEgress: w.DenyEgress,
	}
	f.IPv6 = plan.HasIPv6(w, f)
	k.IPv6 = f.IPv6
	return f, err
}

func (p *Plane) countRepairs(ctx context.Context, lines []string) {
	if len(lines) == 0 {
		return
	}
	p.repairs.Add(uint64(len(lines)))
	p.log.WarnContext(ctx, "repaired drift in the kernel state", "repairs", len(lines), "first", lines[0])
}
