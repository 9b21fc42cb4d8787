package volume

import (
	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// FailingOver reports whether a failover of a volume is in progress.
func FailingOver(v *clusterpb.Volume) bool { return v.GetMove().GetFailover() && Moving(v.GetMove()) }

// StandbyReport returns the status that a node reports for the current standby order of a volume, or nil.
func StandbyReport(v *clusterpb.Volume, n *clusterpb.Node) *clusterpb.VolumeTransfer {
	for _, nodeVolume := range n.GetVolumes() {
		round := nodeVolume.GetTransfer().GetStandby()
		if round != nil && nodeVolume.GetSpec().GetName() == v.GetId() && proto.Equal(round.GetOrderedAt(), v.GetStandby().GetCreatedAt()) {
			return nodeVolume.GetTransfer()
		}
	}
	return nil
}
