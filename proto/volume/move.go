package volume

import (
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// The phases of a move, in their order.
const (
	Copying   = clusterpb.VolumeMove_PHASE_COPYING
	Stopping  = clusterpb.VolumeMove_PHASE_STOPPING
	Syncing   = clusterpb.VolumeMove_PHASE_SYNCING
	Switching = clusterpb.VolumeMove_PHASE_SWITCHING
	Cleaning  = clusterpb.VolumeMove_PHASE_CLEANING
	Done      = clusterpb.VolumeMove_PHASE_DONE
	Failed    = clusterpb.VolumeMove_PHASE_FAILED
)

// DefaultMaxDowntime is how long a move may keep tasks stopped by default.
const DefaultMaxDowntime = 10 * time.Minute

// Moving reports whether a move is in progress.
func Moving(m *clusterpb.VolumeMove) bool { return Copying <= m.GetPhase() && m.GetPhase() <= Cleaning }

// Transferring reports whether a move is in progress and the target node does not have the volume yet.
func Transferring(m *clusterpb.VolumeMove) bool { return Moving(m) && m.GetPhase() < Cleaning }

// Frozen reports whether a move prevents all tasks from using the volume.
func Frozen(m *clusterpb.VolumeMove) bool { return Transferring(m) && m.GetPhase() > Copying }

// Reversible reports whether a move is in progress and can still be canceled.
func Reversible(m *clusterpb.VolumeMove) bool { return Moving(m) && m.GetPhase() < Switching }

// Allows reports whether the move permits using the volume's copy on the given node. During a move,
// exactly one node is allowed: first the source, then the target.
func Allows(m *clusterpb.VolumeMove, nodeID string) bool {
	switch {
	case Transferring(m):
		return nodeID == m.GetSource()
	case Moving(m):
		return nodeID == m.GetTarget()
	}
	return true
}

// Transfer returns the transfer status reported by the target of a volume's move, or nil.
func Transfer(v *clusterpb.Volume, target *clusterpb.Node) *clusterpb.VolumeTransfer {
	for _, nodeVolume := range target.GetVolumes() {
		if t := nodeVolume.GetTransfer(); t != nil && nodeVolume.GetSpec().GetName() == v.GetId() && t.GetMoveId() == v.GetMove().GetId() {
			return t
		}
	}
	return nil
}
