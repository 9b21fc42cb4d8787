package kubepod

import (
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// SurvivesShutdown reports whether a pod stays on its node when the host shuts down, and restarts there after the boot.
// By default, Kubernetes treats every pod that way. muster drains the pods that lose nothing by it, which avoids an
// outage. The managers and the node both apply this rule, from state format 4 on.
func SurvivesShutdown(t *clusterpb.Task) bool {
	spec, isJob := t.GetSpec(), t.GetRun() > 0
	if !pod.IsKubernetes(spec) || t.GetStatus().GetState() < lifecycle.Starting || leavesDownNodeAtOnce(t) {
		return false
	}
	switch condition := spec.GetRestart().GetCondition(); {
	case condition == clusterpb.RestartPolicy_CONDITION_NONE, isJob && !spec.GetRestart().GetInPlace():
		return false // restartPolicy Never: a reboot ends the pod in Kubernetes too
	case condition == clusterpb.RestartPolicy_CONDITION_ON_FAILURE && !isJob:
		return true // a bare Pod, which would get no replacement
	}
	return t.GetMetadata() != nil || slices.ContainsFunc(spec.GetContainers(), func(c *clusterpb.ContainerSpec) bool {
		return slices.ContainsFunc(c.GetMounts(), isLocalData)
	})
}

// isLocalData reports whether a mount is an emptyDir on the node's disk, or a writable hostPath.
func isLocalData(m *clusterpb.Mount) bool {
	return m.GetPod() != nil && !m.GetPod().GetMemory() || m.GetBind() != nil && !m.GetReadOnly()
}

func leavesDownNodeAtOnce(t *clusterpb.Task) bool {
	limit := stayFor(t.GetSpec(), constraint.Taint{Key: taintUnreachable, Effect: constraint.NoExecute}).GetLimit()
	return limit != nil && limit.AsDuration() <= 0 && t.GetSlotNodeId() == ""
}
