package volumes

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/volume/movekind"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// fenceGrace is the stop grace period of a task whose writes are given up. A longer one would only delay the replacement.
const fenceGrace = 2 * time.Second

// fence stops tasks whose copy of a volume is given up, with a short grace period. It orphans those on a down or
// faulty node. Otherwise they would block their replacements, for example in a StatefulSet. A node stops its orphans
// when it can.
func fence(s *state.State, m *clusterpb.VolumeMove, tasks []*clusterpb.Task, reason string) (changes []*raftpb.Change) {
	for _, t := range tasks {
		unreachable := isUnreachable(s, t) || isFaulty(m, t.GetNodeId())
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

// isFaulty reports whether a node is the connected source of an automatic failover. It may be unable to stop a container.
func isFaulty(m *clusterpb.VolumeMove, nodeID string) bool {
	return movekind.Of(m) == movekind.Fault && nodeID == m.GetSource()
}

func orphan(t *clusterpb.Task) *raftpb.Change {
	status := proto.CloneOf(t.GetStatus())
	status.State, status.Message, status.Err = lifecycle.Orphaned, "", "its copy of a volume was given up while its node was down or faulty"
	return state.ObserveTask(t.GetId(), status)
}

// advance ends the current phase. A failover syncs only from a source that its target reaches, and cleans nothing.
func (m move) advance() *raftpb.Change {
	reached := slices.ContainsFunc(m.volumes, func(v *clusterpb.Volume) bool {
		return volume.Transfer(v, m.target).GetReachedSource()
	})
	next := m.GetPhase() + 1
	switch {
	case m.rules.Planned() && volume.Reversible(m.VolumeMove) && !reached:
		return state.AdvanceVolumeMove(m.VolumeMove, volume.Failed, "the target node needs an upgrade to fetch a last round")
	case m.rules.Failover && next == volume.Syncing && !reached:
		next = volume.Switching
	case m.rules.Failover && next == volume.Cleaning:
		next = volume.Done
	}
	change := state.AdvanceVolumeMove(m.VolumeMove, next, "")
	change.GetAdvanceVolumeMove().Synced = reached && m.GetPhase() == volume.Syncing
	return change
}

// awaitsContainers reports whether a node of a failover has yet to confirm that no standalone container uses a volume.
func (m move) awaitsContainers(v *clusterpb.Volume, n *clusterpb.Node) bool {
	responds := n != nil && !lifecycle.Down(n) && !isFaulty(m.VolumeMove, n.GetId())
	return m.rules.Failover && responds && volume.Transfer(v, n).GetFinished() < volume.Stopping
}

// leaseLeft returns how long a failover must stay in Stopping for the leader's grants. The target waits for
// its own grants before it reports that phase.
func (m move) leaseLeft(remaining func(*clusterpb.Volume) time.Duration) (left time.Duration) {
	if m.GetPhase() == volume.Stopping {
		for _, v := range m.volumes {
			if volume.On(m.source, v.GetId()).GetFence().GetEndedForMove() != m.GetId() {
				left = max(left, remaining(v))
			}
		}
	}
	return left
}
