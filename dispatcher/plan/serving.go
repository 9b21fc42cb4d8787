package plan

import (
	"iter"
	"slices"
	"sync"

	"github.com/muster/muster/internal/task/listening"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/rollout"
)

// servingTasks yields a service's tasks that may receive new connections (through a port, a VIP or an HTTP route), in
// ID order. svc is nil if the service was removed and its tasks are stopping.
func servingTasks(v View, svc *clusterpb.Service, id string) iter.Seq[*clusterpb.Task] {
	return func(yield func(*clusterpb.Task) bool) {
		isServing := servingIn(v, svc)
		for t := range v.TasksOf(id) {
			n, _ := v.Node(t.GetNodeId())
			if isServing(t, n) && !yield(t) {
				return
			}
		}
	}
}

// servingIn returns a function that reports whether a task of svc on node n may receive new connections. A task that
// has closed its ports gets none, unless all tasks have: the first to listen again must not wait for its node's report.
func servingIn(v View, svc *clusterpb.Service) func(t *clusterpb.Task, n *clusterpb.Node) bool {
	failed, withdrawn := failedVersion(svc)
	withdrawn = withdrawn && canSpare(v, svc, failed)
	isEligible := func(t *clusterpb.Task, n *clusterpb.Node) bool {
		return lifecycle.TakesConnections(t, n) && !rollout.IsOnTrial(svc, t) && (!withdrawn || t.GetSpecVersion() != failed)
	}
	anyListens := sync.OnceValue(func() bool {
		for t := range v.TasksOf(svc.GetId()) {
			if n, _ := v.Node(t.GetNodeId()); isEligible(t, n) && !listening.Stopped(t) {
				return true
			}
		}
		return false
	})
	return func(t *clusterpb.Task, n *clusterpb.Node) bool {
		return isEligible(t, n) && (!listening.Stopped(t) || !anyListens())
	}
}

// canSpare reports whether at least as many tasks of other versions serve as of the given one. Fewer tasks might not
// carry the load.
func canSpare(v View, svc *clusterpb.Service, version uint64) bool {
	spare := 0
	for t := range v.TasksOf(svc.GetId()) {
		switch n, _ := v.Node(t.GetNodeId()); {
		case !lifecycle.TakesConnections(t, n):
		case t.GetSpecVersion() == version:
			spare--
		default:
			spare++
		}
	}
	return spare >= 0
}

// failedVersion returns the spec version that the traffic check has failed, if that has paused or rolled back the update.
func failedVersion(svc *clusterpb.Service) (version uint64, ok bool) {
	u := svc.GetUpdate()
	switch {
	case u.GetTraffic().GetResult() != clusterpb.TrafficVerdict_RESULT_FAILED:
		return 0, false
	case !rollout.IsRollback(u.GetState()):
		return svc.GetSpecVersion(), rollout.IsPaused(u.GetState())
	}
	for _, r := range slices.Backward(svc.GetHistory()) {
		if r.GetOutcome() == clusterpb.SpecRecord_OUTCOME_ROLLED_BACK {
			return r.GetSpecVersion(), true
		}
	}
	return 0, false
}

// isAlive reports whether a task's node n is up, and the task has neither exited nor failed its liveness check.
func isAlive(t *clusterpb.Task, n *clusterpb.Node) bool {
	s := t.GetStatus()
	return n != nil && !lifecycle.Down(n) && !lifecycle.Ended(s.GetState()) && s.GetHealth().GetState() != clusterpb.HealthStatus_STATE_UNHEALTHY
}

// activeAttachments yields the user-defined network attachments of a service's unfinished tasks, in ID order. It
// includes tasks that are not load-balancing targets, because they can still open and accept connections.
func activeAttachments(v View, id string) iter.Seq2[*clusterpb.Task, *clusterpb.Attachment] {
	return func(yield func(*clusterpb.Task, *clusterpb.Attachment) bool) {
		for t := range v.TasksOf(id) {
			if lifecycle.Ended(t.GetStatus().GetState()) {
				continue
			}
			for _, a := range network.Own(t.GetAttachments()) {
				if len(a.GetAddresses()) > 0 && !yield(t, a) {
					return
				}
			}
		}
	}
}
