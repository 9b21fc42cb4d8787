package slot

import (
	"fmt"
	"iter"
	"slices"

	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/internal/task/pacing"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
)

// Blocked returns the reason why an unassigned task cannot be scheduled while its service is blocked, or "". A service
// is blocked while its spec is incomplete, for example because a ConfigMap is missing. A replacement that has an
// earlier, complete spec is not blocked.
func Blocked(svc *clusterpb.Service, t *clusterpb.Task) string {
	switch {
	case Obsolete(svc, t):
		return "it was created while its service was blocked, and is being replaced"
	case t.GetBlocked() || t.GetSpecVersion() == svc.GetSpecVersion():
		return svc.GetSpec().GetBlocked()
	}
	return ""
}

// Obsolete reports whether a task must be replaced without ever running. This applies to a task that was created
// while its service was blocked. The task is obsolete if the spec, secrets or configs changed before the block was
// cleared.
func Obsolete(svc *clusterpb.Service, t *clusterpb.Task) bool {
	return t.GetBlocked() && t.GetNodeId() == "" && svc.GetSpec().GetBlocked() == "" &&
		(t.GetSpecVersion() != svc.GetSpecVersion() || !file.Same(t.GetFiles(), svc.GetFiles()))
}

// Exclusion returns a function that checks whether an unassigned task has to wait for other tasks of its service to
// stop. That function returns the reason, or "". In an ordered service, a task waits for the other tasks of its slot.
// In a service that is being recreated, an up-to-date task waits for all outdated tasks. The scheduler applies these
// rules, so that they cover the tasks of every orchestrator.
func Exclusion(svc *clusterpb.Service, tasks iter.Seq[*clusterpb.Task], nodes Nodes) func(*clusterpb.Task) string {
	ordered, recreates := spec.IsOrdered(svc.GetSpec()) || kubepod.IsBare(svc), pacing.IsRecreated(svc)
	if !ordered && !recreates {
		return func(*clusterpb.Task) string { return "" }
	}
	dates, outdated, running := NewDates(svc, nodes), false, make(map[uint32][]string)
	all, unreachable := slices.Collect(tasks), make(map[uint32]string)
	for _, t := range all {
		if n, _ := nodes(t.GetNodeId()); kubepod.HoldsIdentity(t, n) && !kubepod.Superseded(t, all) {
			unreachable[t.GetSlot()] = lifecycle.NodeName(n)
		}
		if !Stopped(t, nodes) {
			outdated = outdated || recreates && dates.OutOfDate(t)
			running[t.GetSlot()] = append(running[t.GetSlot()], t.GetId())
		}
	}
	return func(t *clusterpb.Task) string {
		if node := unreachable[t.GetSlot()]; node != "" {
			return fmt.Sprintf("the previous pod may still run on node %s, which is down: remove the node, or delete the pod with --force", node)
		}
		if outdated && !dates.OutOfDate(t) {
			return "waiting for the tasks of the previous spec to stop"
		}
		for _, other := range running[t.GetSlot()] {
			// A held task may be scheduled, because it waits for its predecessor after it is assigned.
			if ordered && (!t.GetHold() || other != t.GetPredecessor()) {
				return fmt.Sprintf("waiting for the previous task of slot %d to stop", t.GetSlot())
			}
		}
		return ""
	}
}
