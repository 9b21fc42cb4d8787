package state

import (
	"cmp"
	"slices"

	"github.com/muster/muster/internal/volume/group"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
)

// VolumeGroups returns, for each volume on a node's disk, the sorted names of the volumes that share a writer with it,
// directly or not. They include the volume itself. The future tasks of a stopped service count as writers. The caller
// must not modify the slices.
func VolumeGroups(s *State, n *clusterpb.Node) map[string][]string {
	groups := make(group.Groups)
	for _, v := range n.GetVolumes() {
		if v.GetTransfer() == nil && !volume.IsExternal(v.GetSpec()) {
			groups.Join([]string{v.GetSpec().GetName()})
		}
	}
	join := func(t *clusterpb.Task) {
		if cmp.Or(t.GetNodeId(), n.GetId()) == n.GetId() && !lifecycle.Ended(t.GetStatus().GetState()) {
			groups.Join(slices.DeleteFunc(spec.WritableVolumes(t, n), func(name string) bool { return groups[name] == nil }))
		}
	}
	for t := range s.TasksOn(n.GetId()) {
		join(t)
	}
	for svc := range s.Services() {
		for t := range spec.NextTasks(svc, s.TasksOf(svc.GetId()), s.Nodes()) {
			join(t)
		}
	}
	return groups
}
