package judge

import (
	"slices"
	"time"

	causes "github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/volume/lease"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// NameStranded adds to each [Outage] in found the services that have no running task because they wait for its node.
// They have no finding of their own, so the outage is then an error, except early in a reboot. The names go into the
// cause, which is withheld from scoped users.
func NameStranded(st *state.State, found []*clusterpb.Finding, now time.Time) {
	isOutage := func(f *clusterpb.Finding) bool { return f.GetKey() == causes.KeyDown }
	if !slices.ContainsFunc(found, isOutage) {
		return
	}
	byNode, explained := make(map[string][]string), 0
	for svc := range st.Services() {
		t, name := waitingTask(st, svc, now), svc.GetSpec().GetName()
		if t == nil {
			continue
		}
		nodeID := t.GetNodeId()
		if nodeID == "" && explained < maxExplained {
			explained++
			nodeID = diagnoseUnplaced(st, t, name, now).awaitedNode()
		}
		byNode[nodeID] = append(byNode[nodeID], name)
	}
	for _, f := range found {
		if names := byNode[f.GetSubject().GetId()]; isOutage(f) && len(names) > 0 {
			slices.Sort(names)
			n, _ := st.Node(f.GetSubject().GetId())
			if !isExpectedBack(n, rebootGrace, now) {
				causes.Rate(f, causes.Harm)
			}
			f.Affected = causes.Parts(names)
			f.Cause += "; services that wait for it without a running task: " + list(names)
			if lease.Overrun(n) > 0 {
				f.Cause += " (their containers outlast the daemon, and may still serve and write)"
			}
		}
	}
}

// waitingTask returns a task that a service needs, or nil if it has a running task or needs none.
func waitingTask(st *state.State, svc *clusterpb.Service, now time.Time) (next *clusterpb.Task) {
	for t := range st.TasksOf(svc.GetId()) {
		if t.GetStatus().GetState() == lifecycle.Running && slot.Lost(t, st.Node) == "" {
			return nil
		}
		if lifecycle.Wanted(t) && !lifecycle.Ended(t.GetStatus().GetState()) {
			next = t
		}
	}
	if next == nil && spec.IsGlobal(svc.GetSpec()) && !spec.IsJob(svc.GetSpec()) && !svc.GetPausedToZero() {
		return slot.Current(svc).Task("", slot.Slot{}, now)
	}
	return next
}
