package view

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/internal/kube/kubepod"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// outlastsStop reports whether a task appears as a pod even after it was stopped or lost. tasks are those of its slot.
func (w *workload) outlastsStop(t *clusterpb.Task, tasks []*clusterpb.Task, all *nodes) bool {
	switch {
	case t.GetServiceId() != w.service.GetId():
		return false
	case w.key.Resource == kinds.Pods:
		return t == tasks[0] && t.GetDesired() < lifecycle.Remove && kubepod.Terminated(t)
	case t.GetDesiredReason() == kubepod.DeadlineExceeded:
		return lifecycle.Ended(t.GetStatus().GetState()) && !w.expired(t.GetRun())
	}
	return kubepod.HoldsIdentity(t, all.byID[t.GetNodeId()]) && !kubepod.Superseded(t, tasks)
}

// explainTermination adds the reason why the managers made a pod fail.
func (p *pod) explainTermination(s *corev1.PodStatus) {
	switch {
	case s.Phase != corev1.PodFailed || !kubepod.Terminated(p.Task):
	case p.Task.GetDesiredReason() == kubepod.DeadlineExceeded:
		s.Reason, s.Message = "DeadlineExceeded", "Pod was active on the node longer than the specified deadline"
	default:
		s.Reason, s.Message = "Evicted", "Pod was stopped: "+cmp.Or(p.Task.GetDesiredReason(), p.Task.GetStatus().GetErr())
	}
}

// EvictedPods returns the stored Pods that have stopped after an eviction, and are due for deletion.
func (s *State) EvictedPods() (list []kinds.Object) {
	for _, w := range s.workloads.byName {
		if w.key.Resource != kinds.Pods || w.deleted {
			continue
		}
		for p := range w.pods() {
			if kubepod.Evicted(p.Task) && p.finished() && w.owner.GetDeletionTimestamp() == nil {
				list = append(list, w.owner)
			}
		}
	}
	return list
}

// IsUnreachable reports whether a node is down.
func (s *State) IsUnreachable(nodeID string) bool { return lifecycle.Down(s.nodes.byID[nodeID]) }
