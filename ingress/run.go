package ingress

import (
	"context"
	"errors"
	"net/netip"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/ingress/census"
	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/plan"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/internal/sysctl"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/ingress/ruleset"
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
	defer runBeside(ctx, p)()
	timer := time.NewTimer(p.cfg.Resync)
	defer timer.Stop()
	var retry time.Duration
	told := "" // the last reason logged
	var pace pace
	var resting <-chan time.Time // delay after the last change
	for {
		full, changed := false, p.changed
		if resting != nil {
			changed = nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-resting:
			resting = nil
			continue
		case <-changed:
		case <-p.watcher.changed():
			if retry == 0 && missesAny(ctx, p) { // a pending retry resyncs anyway
				timer.Reset(pace.wait(time.Now()))
			}
			continue
		case <-timer.C:
			full = true
		}
		begin, repairs, spent := time.Now(), p.Repairs(), p.spent.Load()
		if full && retry == 0 && holds(ctx, p) {
			pace.looked(begin, time.Now(), false)
			timer.Reset(max(p.cfg.Resync, timerShare*time.Duration(p.spent.Load()-spent)))
			continue
		}
		err := p.apply(ctx, full || retry > 0)
		resting = time.After(rest(time.Duration(p.spent.Load() - spent)))
		if full || retry > 0 {
			pace.looked(begin, time.Now(), p.Repairs() > repairs)
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			retry = min(max(2*retry, minRetry), maxRetry)
			if reason := err.Error(); reason != told { // skip repeats
				told = reason
				p.log.WarnContext(ctx, "data plane will retry", "in", retry, "err", err)
			}
			timer.Reset(retry)
		case full || retry > 0:
			retry, told = 0, ""
			timer.Reset(max(p.cfg.Resync, timerShare*time.Duration(p.spent.Load()-spent)))
		}
	}
}

// runBeside starts the background loops, which run until ctx is done. The returned function waits
// for them.
func runBeside(ctx context.Context, p *Plane) (wait func()) {
	var wg sync.WaitGroup
	wg.Go(func() { p.watcher.run(ctx) })
	wg.Go(func() { p.encryption.Run(ctx) })
	wg.Go(func() { p.holder.Run(ctx) })
	wg.Go(func() { sweepFlows(ctx, p) })
	wg.Go(func() { discoverPaths(ctx, p) })
	return wg.Wait
}

// missesAny reports whether the kernel notifications indicate that desired state may be missing or
// modified.
func missesAny(ctx context.Context, p *Plane) bool {
	release, err := alone(ctx, p) // wait until a change in progress has updated known
	if err != nil {
		return false
	}
	defer release()
	lost, others := p.watcher.take()
	return others || p.known == nil || slices.ContainsFunc(lost, func(l loss) bool { return misses(p, l) })
}

// misses reports whether the lost item is part of the desired state.
func misses(p *Plane, l loss) bool {
	if l.link == "" && p.known.HasRoute(l.route) {
		return true
	}
	return slices.ContainsFunc(p.held.Tasks, func(t Task) bool {
		is := reserved.TaskLink(t.ID) == l.link || slices.ContainsFunc(desired.TaskAddrs(t), func(a netip.Addr) bool { return cidr.Host(a.Unmap()) == l.route.Dst })
		return is && !leaving(p, t.ID)
	})
}

// apply programs the current want into the kernel. It first reads the kernel state if full is set
// or that state is unknown.
func (p *Plane) apply(ctx context.Context, full bool) error {
	w := p.want.Load()
	if w == nil {
		return nil
	}
	defer p.syncs.Since(time.Now())
	lost, err := p.applyWant(ctx, w, full)
	p.failure.Store(&err)
	return errors.Join(err, lost)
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

// applyWant applies w. It returns task attachment errors in lost, separately from other errors.
func (p *Plane) applyWant(ctx context.Context, w *Want, full bool) (lost, err error) {
	if err := desired.Validate(w); err != nil {
		return nil, err
	}
	release, err := alone(ctx, p)
	if err != nil {
		return nil, err
	}
	defer release()
	do := func(k *kernel) (err error) {
		began := census.ThreadTime()
		defer func() { p.spent.Add(int64(census.ThreadTime() - began)) }()
		lost, err = p.applyKernel(ctx, k, w, full)
		return err
	}
	err = p.in(do)
	if errors.Is(err, ruleset.ErrNoZones) {
		p.zoneless = true
		p.log.WarnContext(ctx, "connections from one address and port through two nodes to one task will fail", "err", err)
		err = p.in(do)
	}
	if err != nil {
		return lost, err
	}
	p.index.Store(w.Index)
	if p.cfg.Applied != nil {
		p.cfg.Applied(w.Index)
	}
	return lost, nil
}

func (p *Plane) applyKernel(ctx context.Context, k *kernel, w *Want, full bool) (lost, err error) {
	if w, err = leaveOut(p, k, w, full); err != nil {
		return nil, err
	}
	f, err := p.facts(k, w)
	if err != nil {
		return nil, err
	}
	p.encryption.Set(plan.WireGuard(w, f))
	s, err := stepTo(ctx, p, k, w, f, full)
	if err != nil {
		return nil, err
	}
	if !full || len(netstate.Differences(s.have, s.want, s.tables)) > 0 {
		p.known = nil // unknown until the apply succeeds
	}
	on, err := k.apply(s.have, s.want, s.tables)
	if on != nil {
		p.watcher.setOverlays(on)
		p.mtu.Store(int64(s.want.Devices[Overlay].MTU))
		p.made.Do(func() { close(p.ready) })
		lost = p.attachMissing(ctx, k, w, s.was == nil)
	}
	if err != nil {
		return lost, err
	}
	p.known, p.held, p.knew = s.known, w, f
	p.holder.Replace(plan.HeldDestinations(s.was), plan.HeldDestinations(s.is))
	if s.was == nil || movesFlows(s.have, s.want, s.tables) {
		err = cutStaleFlows(k, s.was, func() *Want { return s.is })
	}
	return lost, err
}

// step is a transition of the kernel state. It covers either the complete state or only the parts
// that a change affects.
type step struct {
	have, want *netstate.State
	tables     netstate.TableChanges
	known      *netstate.State // the complete kernel state afterward
	// was and is are the Wants that have and want were built from. was is nil if have was read from
	// the kernel.
	was, is *Want
}

func stepTo(ctx context.Context, p *Plane, k *kernel, w *Want, f plan.Facts, full bool) (s step, err error) {
	if p.known != nil && !full && f == p.knew {
		if c, ok := desired.ChangeOf(p.held, w); ok {
			s = step{have: plan.Elements(c.Old, f), want: plan.Elements(c.New, f), known: p.known, was: c.Old, is: c.New}
			s.tables = p.known.Patch(s.have, s.want)
			return s, nil
		}
	}
	s = step{have: p.known, want: plan.Build(w, f), was: p.held, is: w}
	if full || p.known == nil {
		s.was = nil
		if s.have, err = k.read(s.want); err != nil {
			return s, err
		}
		p.tasks.ignoreConfined(s.have, w)
		if p.known != nil {
			p.countRepairs(ctx, netstate.Drift(s.have, p.known))
		}
	}
	s.known, s.tables = s.want, netstate.DiffTables(s.have, s.want)
	return s, nil
}

func (p *Plane) facts(k *kernel, w *Want) (plan.Facts, error) {
	dev, err := k.underlay(w.Self.Underlay)
	if err != nil {
		return plan.Facts{}, err
	}
	filter, err := sysctl.Read(sysctl.RPFilterAll)
	loose, unknown := sysctl.Read("net/netfilter/nf_conntrack_tcp_loose") // missing until conntrack is in use
	f := plan.Facts{
		Underlay: dev.Name, MTU: dev.MTU, IPv6: k.ipv6, Zones: !p.zoneless, StrictRPFilter: filter == "1",
		NoPickup: unknown == nil && loose == "0", VNI: p.cfg.VNI, Port: desired.VXLANPort(w, p.cfg.Port),
	}
	f.IPv6 = plan.HasIPv6(w, f)
	k.ipv6 = f.IPv6
	return f, err
}

func (p *Plane) countRepairs(ctx context.Context, lines []string) {
	if len(lines) == 0 {
		return
	}
	p.repairs.Add(uint64(len(lines)))
	p.log.WarnContext(ctx, "kernel state had drifted, repaired", "repairs", len(lines), "first", lines[0])
}

// attachMissing attaches the tasks that should be attached but are not. After a restart of this
// process there are none, unless their veths were deleted. It also updates running tasks that
// joined or left a network.
func (p *Plane) attachMissing(ctx context.Context, k *kernel, w *Want, look bool) error {
	p.tasks.pruneDetached(w)
	var attached map[string]bool
	var left map[string][]netip.Addr
	var err error
	if look {
		if attached, left, err = k.attachedTasks(w.Tasks); err != nil {
			return err
		}
	}
	var errs []error
	for _, t := range w.Tasks {
		before, again := p.tasks.observe(t, attached[t.ID], left[t.ID])
		moved := again && !slices.Equal(desired.TaskAddrs(before), desired.TaskAddrs(t))
		if !moved && (attached[t.ID] || !look && again) || leaving(p, t.ID) {
			continue
		}
		ways, err := ways(t, w.Networks)
		if err == nil {
			err = attach(ctx, p, t, ways)
		}
		if err != nil {
			errs = append(errs, err)
		} else if again && !moved {
			p.countRepairs(ctx, []string{"task " + t.ID + " was not attached"})
		}
	}
	return errors.Join(errs...)
}

// leaving reports whether a task that the want still lists is being removed: it was detached, or
// has no network namespace.
func leaving(p *Plane, id string) bool {
	return p.tasks.isDetached(id) || !namespace.Is(p.netns(id))
}
