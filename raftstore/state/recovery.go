package state

import (
	"slices"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
)

// SetRecovery records the cluster's last recovery, and which nodes have not been told of it.
func SetRecovery(r *clusterpb.Recovery) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_SetRecovery{SetRecovery: &raftpb.SetRecovery{Recovery: r}}}
}

// CancelVolumeOrders cancels what [VolumeOrders] lists.
func CancelVolumeOrders() *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_CancelVolumeOrders{CancelVolumeOrders: &raftpb.CancelVolumeOrders{}}}
}

// VolumeOrders returns the names of the volumes that are being moved or removed, or that a
// stack is about to remove, in order.
func VolumeOrders(s *State) (names []string) {
	for v := range s.Volumes() {
		if v.GetRemoved() || volume.Moving(v.GetMove()) {
			names = append(names, v.GetId())
		}
	}
	for st := range RetiringStacks(s) {
		for _, ref := range st.GetRetired() {
			if isVolume(ref) {
				names = append(names, ref.GetName())
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func isVolume(ref *clusterpb.ObjectRef) bool { return ref.GetKind() == stack.Volume }

func setRecovery(tx *tx, r *clusterpb.Recovery) error {
	old := tx.cluster.one()
	if old == nil {
		return noCluster()
	}
	c := shallow(old)
	c.Recovery = r
	set(tx, &tx.cluster, c)
	return nil
}

// cancelVolumeOrders leaves it to what nodes report where each volume is.
func cancelVolumeOrders(tx *tx) {
	for _, old := range slices.Collect(tx.Volumes()) {
		switch {
		case old.GetRemoved():
			remove(tx, &tx.volumes, old)
		case volume.Moving(old.GetMove()):
			v := proto.CloneOf(old)
			v.Move.Phase, v.Move.Err = volume.Failed, "the cluster was recovered"
			putVolume(tx, v)
		}
	}
	for _, old := range slices.Collect(tx.stacks.with(stackRetiring, "")) {
		if slices.ContainsFunc(old.GetRetired(), isVolume) {
			s := shallow(old)
			s.Version, s.Retired = tx.index, slices.DeleteFunc(slices.Clone(old.GetRetired()), isVolume)
			set(tx, &tx.stacks, s)
			sweepStack(tx, s.GetId()) // its record goes if only volumes were left
		}
	}
}
