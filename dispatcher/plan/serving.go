package plan

import (
	"iter"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/rollout"
)

// servingTasks yields a service's tasks that may receive new connections (through a port, a VIP or an HTTP route), in
// ID order. svc is nil if the service was removed and its tasks are stopping.
func servingTasks(v View, svc *clusterpb.Service, id string) iter.Seq[*clusterpb.Task] {
	return func(yield func(*clusterpb.Task) bool) {
		for t := range v.TasksOf(id) {
			n, _ := v.Node(t.GetNodeId())
			if isServing(svc, t, n) && !yield(t) {
				return
			}
		}
	}
}

// isServing reports whether a task of svc on node n may receive new connections.
func isServing(svc *clusterpb.Service, t *clusterpb.Task, n *clusterpb.Node) bool {
	return lifecycle.TakesConnections(t, n) && !rollout.IsOnTrial(svc, t)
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
