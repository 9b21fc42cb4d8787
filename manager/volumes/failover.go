package volumes

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// fenceGrace is the stop grace period of a task whose writes are given up. A longer one would only delay the replacement.
const fenceGrace = 2 * time.Second

// fence stops tasks whose copy of a volume is given up, with a short grace period. It orphans those on a down node.
// Otherwise they would block their replacements, for example in a StatefulSet. A node stops its orphans when it returns.
func fence(s *state.State, tasks []*clusterpb.Task, reason string) (changes []*raftpb.Change) {
	for _, t := range tasks {
		unreachable := isUnreachable(s, t)
		if unreachable || lifecycle.Wanted(t) {
			change := state.SetDesired(t.GetId(), lifecycle.Shutdown, reason)
			change.GetSetDesired().StopGrace = durationpb.New(fenceGrace)
			changes = append(changes, change)
		}
		if unreachable {
			changes = append(changes, orphan(t))
		}
	}
	return changes
}

// isUnreachable reports whether a task may still be running on a down node.
func isUnreachable(s *state.State, t *clusterpb.Task) bool {
	n, _ := s.Node(t.GetNodeId())
	return lifecycle.Down(n) && !lifecycle.Ended(t.GetStatus().GetState())
}

func orphan(t *clusterpb.Task) *raftpb.Change {
	status := proto.CloneOf(t.GetStatus())
	status.State, status.Message, status.Err = lifecycle.Orphaned, "", "its copy of a volume was given up while its node was down"
	return state.ObserveTask(t.GetId(), status)
}

// nextPhase returns the phase that follows the current one. A failover has no source to sync from or to clean.
func (m move) nextPhase() clusterpb.VolumeMove_Phase {
	phases := []clusterpb.VolumeMove_Phase{volume.Copying, volume.Stopping, volume.Syncing, volume.Switching, volume.Cleaning, volume.Done}
	if m.GetFailover() {
		phases = []clusterpb.VolumeMove_Phase{volume.Copying, volume.Stopping, volume.Switching, volume.Done}
	}
	return phases[slices.IndexFunc(phases, func(p clusterpb.VolumeMove_Phase) bool { return p > m.GetPhase() })]
}

// awaitsContainers reports whether a node of a failover has yet to confirm that no standalone container uses a volume.
func (m move) awaitsContainers(v *clusterpb.Volume, n *clusterpb.Node) bool {
	return m.GetFailover() && n != nil && !lifecycle.Down(n) && volume.Transfer(v, n).GetFinished() < volume.Stopping
}

// leaseLeft returns how long an automatic failover must stay in Stopping for the leader's grants. The target waits for
// its own grants before it reports that phase.
func (m move) leaseLeft(remaining func(*clusterpb.Volume) time.Duration) (left time.Duration) {
	if m.GetPhase() == volume.Stopping {
		for _, v := range m.volumes {
			left = max(left, remaining(v))
		}
	}
	return left
}
