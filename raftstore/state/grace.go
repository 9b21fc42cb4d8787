package state

import (
	"slices"

	"google.golang.org/protobuf/types/known/durationpb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
)

// acceptsGrace reports whether a requested grace period applies to a task. Once the task is stopping, only a shorter
// period applies.
func acceptsGrace(t *clusterpb.Task, grace *durationpb.Duration) bool {
	switch {
	case grace == nil:
		return false
	case t.GetDesired() < lifecycle.Shutdown:
		return true
	case t.GetStopGrace() != nil:
		return grace.AsDuration() < t.GetStopGrace().AsDuration()
	}
	return grace.AsDuration() < spec.StopGracePeriod(pod.Main(t.GetSpec()))
}

// removeWithGrace stops the tasks of a removed service. If grace is nil, it leaves that to the replica reconciler.
func (tx *tx) removeWithGrace(serviceID string, grace *durationpb.Duration) {
	if grace == nil {
		return
	}
	for _, t := range slices.Collect(tx.tasks.with(taskByService, serviceID)) {
		tx.raise(t, &raftpb.SetDesired{Desired: lifecycle.Remove, Reason: "its service was removed", StopGrace: grace})
	}
}
