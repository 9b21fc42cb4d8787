package ingress

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/ingress/census"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/plan"
	"github.com/muster/muster/ingress/internal/tasknet"
	"github.com/muster/muster/ingress/ruleset"
)

// Diff compares the kernel with the desired state and returns the differences in human-readable form. The list is empty
// if the two states match. Diff changes nothing. It returns ErrFailedPrecondition before the first Set.
func (p *Plane) Diff(ctx context.Context) ([]string, error) {
	w := p.want.Load()
	if w == nil {
		return nil, fmt.Errorf("the data plane has not received its desired state: %w", errdefs.ErrFailedPrecondition)
	}
	if err := desired.Validate(w); err != nil {
		return nil, err
	}
	release, err := p.lockKernel(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	var lines []string
	w = p.programmed(w)
	err = p.in(func(k *kernel.Handle) error {
		f, err := p.facts(k, w)
		if err != nil {
			return err
		}
		want := plan.Build(w, f)
		have, err := k.Read(want)
		if err != nil {
			return err
		}
		p.tasks.IgnoreConfined(have, w)
		want.KeepSlots(have)
		lines = netstate.Drift(have, want)
		attached, _, err := tasknet.Inspect(k, w.Tasks)
		for _, t := range w.Tasks {
			if drift := taskDrift(k, t.ID, attached[t.ID]); len(drift) > 0 && !p.isTerminating(t.ID) {
				lines = append(lines, drift...)
			}
		}
		return err
	})
	return lines, err
}

// verify reports whether the kernel matches the desired state. It repairs no drift and costs a third of a full resync.
// The full resync, which identifies and repairs drift, is needed only if something may differ. verify compares one part
// at a time, so a concurrent change waits only until the current part has been compared.
func (p *Plane) verify(ctx context.Context) bool {
	if p.known == nil {
		return false
	}
	parts := []check{verifyHost}
	var generation uint32
	err := p.in(func(*kernel.Handle) (err error) {
		generation, err = ruleset.Generation()
		return err
	})
	if err != nil || generation != p.verified {
		parts = append(parts, tableChecks(p.known)...)
	}
	for _, matches := range parts {
		select {
		case <-p.changed:
			if p.apply(ctx, false) != nil {
				return false
			}
		default:
		}
		if !p.runMeasured(func(k *kernel.Handle) bool { return p.known != nil && matches(p.known, p, k) }) {
			return false
		}
	}
	p.verified = generation
	return true
}

func tableChecks(state *netstate.State) (parts []check) {
	for id, table := range state.Tables {
		parts = append(parts, func(known *netstate.State, _ *Plane, _ *kernel.Handle) bool {
			return known.Tables[id] != nil && known.Tables[id].HoldsRules()
		})
		for name := range table.Sets {
			parts = append(parts, verifySet(id, name))
		}
	}
	return parts
}

// check reports whether the kernel matches one part of the known state. It also returns false if
// that cannot be determined.
type check func(known *netstate.State, p *Plane, k *kernel.Handle) bool

func verifySet(id ruleset.ID, name string) check {
	return func(known *netstate.State, _ *Plane, _ *kernel.Handle) bool {
		return known.Tables[id] != nil && known.Tables[id].HoldsSet(name)
	}
}

// runMeasured runs f and adds its CPU time to the plane's total.
func (p *Plane) runMeasured(f func(*kernel.Handle) bool) (is bool) {
	err := p.in(func(k *kernel.Handle) error {
		start := census.ThreadTime()
		defer func() { p.spent.Add(int64(census.ThreadTime() - start)) }()
		is = f(k)
		return nil
	})
	return is && err == nil
}

// verifyHost checks everything except nftables: the host's properties, devices, addresses, routes,
// rules, sysctls and task attachments. It also updates the exemption from Docker's policy, which is not in the plan.
func verifyHost(known *netstate.State, p *Plane, k *kernel.Handle) bool {
	out, gateways, err := p.findOverlapping(k, p.want.Load())
	if err != nil || !maps.EqualFunc(out, p.tasks.ExcludedNetworks(), func(a, b error) bool { return a.Error() == b.Error() }) {
		return false
	}
	if !slices.Equal(gateways, p.hostGateways) || p.updatePerimeter(k) != nil {
		return false
	}
	if f, err := p.facts(k, p.knownWant); err != nil || f != p.knownFacts {
		return false
	}
	p.exemptFromDocker()
	return k.Matches(known) && p.verifyTasks(k)
}

func (p *Plane) verifyTasks(k *kernel.Handle) bool {
	attached, _, err := tasknet.Inspect(k, p.knownWant.Tasks)
	for _, t := range p.knownWant.Tasks {
		if err != nil || len(taskDrift(k, t.ID, attached[t.ID])) > 0 && !p.isTerminating(t.ID) {
			return false
		}
	}
	return err == nil
}

// taskDrift lists the differences between a task's veth and its desired state. The "attached" argument is the result of
// tasknet.Inspect for this task.
func taskDrift(k *kernel.Handle, taskID string, attached bool) (lines []string) {
	if !attached {
		return []string{fmt.Sprintf("task %s is not attached", taskID)}
	}
	for _, s := range tasknet.WrongSysctls(k, taskID) {
		lines = append(lines, fmt.Sprintf("sysctl %s of task %s is not %s", s.Path, taskID, s.Value))
	}
	return lines
}
