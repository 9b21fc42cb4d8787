package kubepod

import (
	"slices"
	"strings"

	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// Values of Task.DesiredReason that decide a pod's outcome. They are stored, so they must not change.
const (
	EvictedByUser    = "evicted by a user"
	NodeDown         = "its node is down"
	NodeStopping     = "its node is shutting down"
	Tainted          = "its node has the taint " // followed by the taint
	DeadlineExceeded = "it exceeded its active deadline"
	Paused           = "its service is paused"
	OutOfDate        = "out of date"
)

// ImageChanged is the reason for a restart in place that gives a container its new image. It is stored in statuses.
const ImageChanged = "its image has changed"

// IsBare reports whether a service runs a Pod that belongs to no workload.
func IsBare(svc *clusterpb.Service) bool {
	return strings.HasPrefix(kubename.Owner(svc.GetSpec().GetLabels()), "pods/")
}

// IsJob reports whether a service runs a Job or a CronJob.
func IsJob(svc *clusterpb.Service) bool {
	return svc.GetSpec().GetReplicatedJob() != nil && pod.IsKubernetes(svc.GetSpec().GetTask())
}

// SameImages reports whether the containers of two specs name the same images.
func SameImages(a, b *clusterpb.TaskSpec) bool {
	return slices.EqualFunc(a.GetContainers(), b.GetContainers(), func(x, y *clusterpb.ContainerSpec) bool { return x.GetImage() == y.GetImage() })
}

// Terminated reports whether the managers ended a task's pod, as opposed to suspending or updating it. The containers
// may still be running.
func Terminated(t *clusterpb.Task) bool {
	switch state := t.GetStatus().GetState(); {
	case state == lifecycle.Complete && t.GetSpec().GetRestart().GetCondition() != clusterpb.RestartPolicy_CONDITION_ANY:
		return false
	case t.GetDesiredReason() == Paused, t.GetDesiredReason() == OutOfDate:
		return false
	case t.GetDesiredReason() == NodeStopping && t.GetSpec().GetRestart().GetCondition() == clusterpb.RestartPolicy_CONDITION_ANY:
		return false // a Pod that always restarts returns with its host
	case lifecycle.EndedByItself(state):
		return lifecycle.Asked(t)
	}
	return !lifecycle.Wanted(t)
}

// Evicted reports whether a pod was terminated for a reason that makes Kubernetes delete it: a taint, a preemption or
// the loss of its node.
func Evicted(t *clusterpb.Task) bool {
	return Terminated(t) && (t.GetDesiredReason() == NodeDown || strings.HasPrefix(t.GetDesiredReason(), Tainted) ||
		t.GetPreemptedBy() != "" || t.GetStatus().GetState() == lifecycle.Orphaned)
}

// HoldsIdentity reports whether a task is a StatefulSet's pod that may still be running on its down node n. No other
// pod may start under its name.
func HoldsIdentity(t *clusterpb.Task, n *clusterpb.Node) bool {
	if !lifecycle.Down(n) || n.GetDescription().GetStopping() || lifecycle.Ended(t.GetStatus().GetState()) {
		return false
	}
	return t.GetSpec().GetLabels()["statefulset.kubernetes.io/pod-name"] != "" &&
		!slices.ContainsFunc(constraint.Taints(n), func(taint constraint.Taint) bool { return taint.Key == taintOutOfService })
}

// Superseded reports whether a later task has run in the slot of t. Release eb4b120e replaced pods that still held their
// identity, and waiting for those would protect nothing.
func Superseded(t *clusterpb.Task, tasks []*clusterpb.Task) bool {
	return slices.ContainsFunc(tasks, func(other *clusterpb.Task) bool {
		return other.GetSlot() == t.GetSlot() && other.GetRunningAt() != nil && lifecycle.NewestFirst(other, t) < 0
	})
}
