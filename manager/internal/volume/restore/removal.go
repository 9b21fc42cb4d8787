package restore

import (
	"slices"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// RemovalWarnings returns [state.RemovalWarnings] for a removed node, given the states before and after its removal.
// A restore that still waits, for a standby or another node, is reported with that obstacle instead of as started.
func RemovalWarnings(before, after *state.State, removed *clusterpb.Node) []string {
	rest, users, operations := proto.CloneOf(removed), before.VolumeUsers(), activeOperations(after)
	var waiting []string
	for _, name := range state.DataOn(before, removed) {
		v, _ := after.Volume(name)
		if v.GetRestore().GetPhase() != volume.RestorePending {
			continue
		}
		if obstacle := operations[v.GetRestore().GetId()].newerData(after); obstacle != "" {
			waiting = append(waiting, volume.Describe(name, users[name])+" is not restored yet: "+obstacle)
			rest.Volumes = slices.DeleteFunc(rest.GetVolumes(), func(on *clusterpb.NodeVolume) bool { return on.GetSpec().GetName() == name })
		}
	}
	return append(state.RemovalWarnings(before, rest), waiting...)
}
