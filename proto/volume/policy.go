package volume

import (
	"cmp"
	"maps"
	"slices"

	"github.com/muster/muster/internal/volume/rehearsal"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
)

// The availabilities of a volume.
const (
	Active = clusterpb.VolumePolicy_AVAILABILITY_ACTIVE
	Pause  = clusterpb.VolumePolicy_AVAILABILITY_PAUSE
	Drain  = clusterpb.VolumePolicy_AVAILABILITY_DRAIN
)

// Availability returns a volume's availability. The default is active.
func Availability(v *clusterpb.Volume) clusterpb.VolumePolicy_Availability {
	return cmp.Or(v.GetPolicy().GetAvailability(), Active)
}

// Evicts returns the reason why tasks that use a volume must stop, or "" if they may keep running.
// The reason is phrased to follow the volume's name.
func Evicts(v *clusterpb.Volume) string {
	switch {
	case Frozen(v.GetMove()) && FailingOver(v):
		return "is failing over"
	case Frozen(v.GetMove()):
		return "is being moved"
	case restoreEvicts(v):
		return "is being restored"
	case Availability(v) == Drain:
		return "is drained"
	}
	return ""
}

// Unavailable is like Evicts, but returns the reason why new tasks cannot use the volume.
func Unavailable(v *clusterpb.Volume) string {
	switch {
	case v.GetRemoved():
		return "is being removed"
	case Availability(v) == Pause:
		return "is paused"
	}
	return cmp.Or(AwaitsRestore(v), Evicts(v))
}

// SingleNode reports whether all tasks that use a volume must be on one node.
func SingleNode(v *clusterpb.Volume) bool {
	return v.GetPolicy().GetScope() == clusterpb.VolumePolicy_SCOPE_SINGLE
}

// Excludes reports whether the volume's sharing mode forbids two tasks from using it at the same time.
// The two flags specify whether each task writes to it.
func Excludes(v *clusterpb.Volume, oneWrites, otherWrites bool) bool {
	sharing := v.GetPolicy().GetSharing()
	return sharing == clusterpb.VolumePolicy_SHARING_NONE || sharing == clusterpb.VolumePolicy_SHARING_ONEWRITER && oneWrites && otherWrites
}

// Accessible reports whether a node is in the topology that a volume requires, and matches its node selectors.
func Accessible(v *clusterpb.Volume, n *clusterpb.Node) bool {
	required := v.GetPolicy().GetRequired()
	selected := constraint.Selected(&clusterpb.Placement{NodeSelectors: v.GetPolicy().GetNodeSelectors()}, n)
	return selected && (len(required) == 0 || rehearsal.StandsIn(n) || rank(required, n) > 0)
}

// Preference scores a node for a volume. The score is 0 if the node is in no preferred topology. Otherwise the first
// preferred topology that contains the node determines the score. The earlier that topology is in the list, the higher
// the score.
func Preference(v *clusterpb.Volume, n *clusterpb.Node) int {
	return rank(v.GetPolicy().GetPreferred(), n)
}

func rank(list []*clusterpb.Topology, n *clusterpb.Node) int {
	for i, t := range list {
		if contains(t, n) {
			return len(list) - i
		}
	}
	return 0
}

func contains(t *clusterpb.Topology, n *clusterpb.Node) bool {
	for key, want := range t.GetLabels() {
		if have, ok := n.GetSpec().GetLabels()[key]; !ok || have != want {
			return false
		}
	}
	return true
}

// HasSecret reports whether mounting the volume uses the secret with the given ID.
func HasSecret(v *clusterpb.Volume, fileID string) bool {
	return slices.Contains(slices.Collect(maps.Values(v.GetSecretIds())), fileID)
}
