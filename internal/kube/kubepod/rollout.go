package kubepod

import clusterpb "github.com/muster/muster/proto/cluster/v1"

// RolloutSkips reports whether a service's rollouts leave the tasks of a slot alone. A rollout that skips any slot also
// skips slot 1, and can stay in progress indefinitely.
func RolloutSkips(s *clusterpb.ServiceSpec, slot uint32) bool {
	return s.GetOrphaned() || s.GetUpdate().GetOnDelete() || max(slot, 1) <= s.GetUpdate().GetPartition()
}

// Gone reports whether Kubernetes would have deleted a task's pod, so that only a controller could replace it.
func Gone(t *clusterpb.Task) bool { return Deleted(t) || Evicted(t) }
