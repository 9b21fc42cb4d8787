package judge

import (
	"fmt"
	"maps"
	"slices"
	"time"

	causes "github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/finding/probation"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// startWindow is how long a failed start counts. The scheduler avoids the node for as long.
	startWindow = 5 * time.Minute
	// minEarlyExits is the number of early exits that count as much as a task that never started.
	minEarlyExits = 3
)

// StartFindings returns a finding for each service whose tasks fail to start on a node although they start on other nodes.
func StartFindings(st *state.State, now time.Time) (found []*clusterpb.Finding) {
	for n := range st.Nodes() {
		found = append(found, failedStarts(st, n, now)...)
	}
	return found
}

// failedStarts reports the services that fail only on a node. It ignores the failures from before the node became
// ready, which had another cause.
func failedStarts(st *state.State, n *clusterpb.Node, now time.Time) (found []*clusterpb.Finding) {
	if !lifecycle.Well(n) {
		return nil
	}
	readySince := n.GetStatus().GetSince().AsTime()
	failed := make(map[string][]*clusterpb.Task)
	for t := range st.TasksOn(n.GetId()) {
		if f := failedStart(t, now); f != nil && slot.EndedAt(f).After(readySince) {
			failed[t.GetServiceId()] = append(failed[t.GetServiceId()], f)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(failed)) {
		last := slices.MinFunc(failed[id], lifecycle.NewestFirst)
		if startsOnlyElsewhere(st, failed[id], last, now) {
			text := fmt.Sprintf("tasks fail to start on this node but start on others, for an unknown reason: %s (%s)", last.GetServiceName(), slot.Cause(last))
			f := finding{cause: whypb.Cause_CAUSE_TASKS_FAILING, text: text}.entry(NodeSubject(st, n.GetId()), nil)
			f.Key = causes.Victim{Kind: causes.VictimService, Name: last.GetServiceName()}.Key()
			f.Remedy = causes.Remedy(f, causes.Args{})
			if len(found) > 0 { // a second service shows that the node is at fault
				causes.Rate(f, causes.Harm)
				causes.Rate(found[0], causes.Harm)
			}
			found = append(found, f)
		}
	}
	return found
}

// AwaitsStart reports whether f is a finding of [StartFindings] whose end lacks evidence: its service has failed on the
// node, still has that spec, and has not run there since.
func AwaitsStart(st *state.State, f *clusterpb.Finding, now time.Time) bool {
	if causes.CauseOf(f.GetCode()) != whypb.Cause_CAUSE_TASKS_FAILING {
		return false
	}
	tasks := slices.Collect(st.TasksOn(f.GetSubject().GetId()))
	return slices.ContainsFunc(tasks, func(t *clusterpb.Task) bool {
		svc, ok := st.Service(t.GetServiceId())
		isCurrent := ok && svc.GetSpecVersion() == t.GetSpecVersion() && t.GetServiceName() == causes.VictimOf(f.GetKey()).Name
		hasFailed := lifecycle.IsFailure(t.GetStatus().GetState()) && failedStart(t, slot.EndedAt(t)) != nil
		isRecent := slot.EndedAt(t).After(f.GetStartedAt().AsTime().Add(-startWindow))
		return isCurrent && hasFailed && isRecent && !hasRunSince(tasks, t, now)
	})
}

// hasRunSince reports whether one of the tasks has worked for the service of a failed task, after that failure.
func hasRunSince(tasks []*clusterpb.Task, failed *clusterpb.Task, now time.Time) bool {
	return slices.ContainsFunc(tasks, func(t *clusterpb.Task) bool {
		hasWorked := lifecycle.Uptime(t, now) >= probation.Min || t.GetStatus().GetState() == lifecycle.Complete
		return hasWorked && t.GetServiceId() == failed.GetServiceId() && t.GetRunningAt().AsTime().After(slot.EndedAt(failed))
	})
}

// failedStart returns t or its last failure in place if that is a recent failure to start, and otherwise nil.
func failedStart(t *clusterpb.Task, now time.Time) *clusterpb.Task {
	f := probation.Failure(t, now)
	if f == nil || t.GetRun() > 0 || lifecycle.Asked(t) || lifetime(f) >= probation.Min || now.Sub(slot.EndedAt(f)) >= startWindow {
		return nil
	}
	return f
}

// startsOnlyElsewhere reports whether the other tasks of the same spec point to the node of the failed ones. One must
// have started at about the same time. If processes exit, one must also have run before the last exit, because otherwise
// a dependency may just have come up.
func startsOnlyElsewhere(st *state.State, failed []*clusterpb.Task, last *clusterpb.Task, now time.Time) bool {
	first := slices.MaxFunc(failed, lifecycle.NewestFirst).GetCreatedAt().AsTime()
	during := false
	before := !started(last)
	for t := range st.TasksOf(last.GetServiceId()) {
		runs := lifecycle.Serving(t) && lifecycle.Uptime(t, now) >= probation.Min
		at := t.GetRunningAt().AsTime()
		switch isHere := t.GetNodeId() == last.GetNodeId(); {
		case isHere && runs && at.After(slot.EndedAt(last)):
			return false
		case isHere, t.GetSpecVersion() != last.GetSpecVersion():
		case failedStart(t, now) != nil:
			return false
		case runs:
			during = during || at.After(first.Add(-probation.Min))
			before = before || at.Before(slot.EndedAt(last))
		}
	}
	exits := max(len(failed), int(pod.Restarts(last.GetStatus()))+1)
	return during && before && (!started(last) || exits >= minEarlyExits)
}
