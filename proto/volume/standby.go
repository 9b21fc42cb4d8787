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

// StandbyFlag is the key of a label in a node's report of a standby.
type StandbyFlag string

const (
	// StandbyUnclaimed marks a standby whose order was lost in a recovery of the cluster.
	StandbyUnclaimed StandbyFlag = "unclaimed"
	// StandbyPartial marks a standby that lacks another volume of a standalone container.
	StandbyPartial StandbyFlag = "partial"
)

// Labels returns the labels of a report with the flag.
func (f StandbyFlag) Labels() map[string]string { return map[string]string{string(f): "true"} }

// In reports whether v is a standby with the flag.
func (f StandbyFlag) In(v *clusterpb.NodeVolume) bool {
	return v.GetTransfer().GetStandby() != nil && v.GetSpec().GetLabels()[string(f)] != ""
}
