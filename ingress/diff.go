package ingress

import (
	"context"
	"fmt"
	"maps"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/ingress/census"
	"github.com/muster/muster/ingress/ruleset"
)

// Diff compares the kernel with what it should hold and lists, for people,
// what differs: nothing when all is well. It changes nothing. It returns
// ErrFailedPrecondition before the first Set.
func (p *Plane) Diff(ctx context.Context) ([]string, error) {
	w := p.want.Load()
	if w == nil {
		return nil, fmt.Errorf("the data plane has not been told what to hold: %w", errdefs.ErrFailedPrecondition)
	}
	if err := w.validate(); err != nil {
		return nil, err
	}
	release, err := alone(ctx, p)
	if err != nil {
		return nil, err
	}
	defer release()
	var lines []string
	w = w.without(networksLeftOut(p))
	err = p.in(func(k *kernel) error {
		f, err := p.facts(k, w)
		if err != nil {
			return err
		}
		want := plan(w, f)
		have, err := k.read(want)
		if err != nil {
			return err
		}
		overlookConfined(p, have, w)
		lines = drift(have, want)
		attached, _, err := k.attachedTasks(w.Tasks)
		for _, t := range w.Tasks {
			if !attached[t.ID] && !leaving(p, t.ID) {
				lines = append(lines, fmt.Sprintf("task %s is not attached", t.ID))
			}
		}
		return err
	})
	return lines, err
}

// holds reports whether the kernel holds what it should. It changes nothing and
// takes a third of what a look at everything does; only where something may differ
// is that needed, which says what and repairs it. It compares one part after
// the other, and changes do not wait for more than one of them.
func holds(ctx context.Context, p *Plane) bool {
	if p.known == nil {
		return false
	}
	parts := []check{holdsNode}
	for id, table := range p.known.tables {
		parts = append(parts, func(known *state, _ *Plane, _ *kernel) bool {
			return known.tables[id] != nil && known.tables[id].HoldsRules()
		})
		for name := range table.Sets {
			parts = append(parts, holdsSet(id, name))
		}
	}
	for _, holds := range parts {
		select {
		case <-p.changed:
			if p.apply(ctx, false) != nil {
				return false
			}
		default:
		}
		if !measured(p, func(k *kernel) bool { return p.known != nil && holds(p.known, p, k) }) {
			return false
		}
	}
	return true
}

// check reports whether the kernel holds a part of what is known. It is false also
// if that cannot be told.
type check func(known *state, p *Plane, k *kernel) bool

func holdsSet(id ruleset.ID, name string) check {
	return func(known *state, _ *Plane, _ *kernel) bool {
		return known.tables[id] != nil && known.tables[id].HoldsSet(name)
	}
}

// measured adds what f takes of a core to what the plane has spent.
func measured(p *Plane, f func(*kernel) bool) (is bool) {
	err := p.in(func(k *kernel) error {
		began := census.ThreadTime()
		defer func() { p.spent.Add(int64(census.ThreadTime() - began)) }()
		is = f(k)
		return nil
	})
	return is && err == nil
}

// holdsNode is of all but nftables: the machine is as it was, and so are devices,
// addresses, routes, rules, settings and the attachments of tasks.
func holdsNode(known *state, p *Plane, k *kernel) bool {
	out, err := toLeaveOut(p, k, p.want.Load())
	if err != nil || !maps.EqualFunc(out, networksLeftOut(p), func(a, b error) bool { return a.Error() == b.Error() }) {
		return false
	}
	if f, err := p.facts(k, p.held); err != nil || f != p.knew {
		return false
	}
	have := newState()
	on, err := k.readOverlays(have)
	if err != nil || k.readRoutes(have, on) != nil || k.readRules(have) != nil {
		return false
	}
	readSysctls(have, known)
	return maps.Equal(have.overlays, known.overlays) && maps.Equal(have.addrs, known.addrs) && maps.Equal(have.neighs, known.neighs) &&
		maps.Equal(have.frames, known.frames) && maps.Equal(have.routes, known.routes) && maps.Equal(have.rules, known.rules) &&
		maps.Equal(have.sysctls, known.sysctls) && holdsTasks(p, k)
}

func holdsTasks(p *Plane, k *kernel) bool {
	attached, _, err := k.attachedTasks(p.held.Tasks)
	for _, t := range p.held.Tasks {
		if err != nil || !attached[t.ID] && !leaving(p, t.ID) {
			return false
		}
	}
	return err == nil
}
