package listening

import (
	"slices"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

// Grace is how long a task may take to open, or to reopen, the ports of an earlier task that had them open from its start.
const Grace = 30 * time.Second

// Timeout limits the wait for a task without a check to listen on its published or routed ports.
const Timeout = 10 * time.Second

// IsChecked reports whether a spec has the port check turned on.
func IsChecked(s *clusterpb.ServiceSpec) bool {
	if u := s.GetUpdate(); u != nil && u.CheckPorts != nil {
		return u.GetCheckPorts()
	}
	return !s.GetUpdate().GetIgnoreTraffic()
}

// Inherited returns the ports that a task is expected to open, because the earlier tasks of its service did. A Kubernetes
// pod with a readiness probe has none: the probe decides. The listeners of a task without a network of its own are unknown.
func Inherited(t *clusterpb.Task) []uint32 {
	hasProbe := pod.IsKubernetes(t.GetSpec()) && spec.Readiness(pod.Main(t.GetSpec())) != nil
	if hasProbe || network.Instead(t.GetSpec()) != "" {
		return nil
	}
	return t.GetListenedPorts()
}

// Missed returns the inherited ports that get connections, and on which a task does not listen.
func Missed(t *clusterpb.Task) []uint32 {
	return Common(pod.MainStatus(t.GetStatus()).GetSilentPorts(), Inherited(t))
}

// MissedAll is like [Missed], but returns nil if the task listens on any inherited port that gets connections. If the
// connections now go to other ports only, and the inherited ones are closed, it returns the result of [Silent].
func MissedAll(t *clusterpb.Task) []uint32 {
	c, inherited := pod.MainStatus(t.GetStatus()), Inherited(t)
	if len(Common(Without(c.GetListenedPorts(), c.GetSilentPorts()), inherited)) > 0 {
		return nil
	}
	if missed := Missed(t); len(missed) > 0 || len(inherited) == 0 || len(Common(c.GetOtherPorts(), inherited)) > 0 {
		return missed
	}
	return Silent(t)
}

// MissesPort reports whether [Missed] or [MissedAll] returns a port.
func MissesPort(t *clusterpb.Task) bool { return len(Missed(t)) > 0 || len(MissedAll(t)) > 0 }

// Open returns the ports on which a task is known to listen.
func Open(t *clusterpb.Task) []uint32 {
	c := pod.MainStatus(t.GetStatus())
	return Union(Without(c.GetListenedPorts(), c.GetSilentPorts()), c.GetOtherPorts())
}

// Patience returns how long a slow task may take to open its ports, beyond the time that every task gets. It leaves the
// other half of the progress deadline to the rollout.
func Patience(t *clusterpb.Task, least time.Duration) time.Duration {
	deadline := spec.ProgressDeadline(&clusterpb.UpdateConfig{ProgressDeadline: t.GetProgressDeadline()})
	return min(least+2*t.GetListenDelay().AsDuration(), deadline/2)
}

// Contrast describes a task's listeners, as in "listens on 80/tcp, but not on 443/tcp".
func Contrast(open, silent []uint32) string {
	if len(open) == 0 {
		return "does not listen on " + Format(silent)
	}
	return "listens on " + Format(open) + ", but not on " + Format(silent)
}

// Problem describes a task that should run and misses all inherited ports, for a narrow column. It returns "" otherwise.
func Problem(t *clusterpb.Task) string {
	missed := MissedAll(t)
	if len(missed) == 0 || !lifecycle.Wanted(t) {
		return ""
	}
	text := "not listening on " + Format(missed)
	if open := Open(t); len(open) > 0 {
		text += ", only on " + Format(open)
	}
	return text
}

// Union returns the ports that are in any of the lists, sorted.
func Union(lists ...[]uint32) []uint32 {
	ports := slices.Concat(lists...)
	slices.Sort(ports)
	return slices.Compact(ports)
}

// Common returns the ports of a that are also in b.
func Common(a, b []uint32) []uint32 {
	return slices.DeleteFunc(slices.Clone(a), func(p uint32) bool { return !slices.Contains(b, p) })
}

// Without returns the ports of a that are not in b.
func Without(a, b []uint32) []uint32 {
	return slices.DeleteFunc(slices.Clone(a), func(p uint32) bool { return slices.Contains(b, p) })
}
