package state

import (
	"cmp"
	"slices"

	"github.com/muster/muster/internal/volume/group"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
)

// VolumeGroups returns, for each volume on a node's disk, the sorted names of the volumes that share a writer with it,
// directly or not. They include the volume itself. Writers are tasks, the future tasks of a stopped service, and
// standalone containers. The caller must not modify the slices.
func VolumeGroups(s *State, n *clusterpb.Node) map[string][]string {
	onDisk := make(map[string]bool)
	for _, v := range n.GetVolumes() {
		if v.GetTransfer() == nil && !volume.IsExternal(v.GetSpec()) {
			onDisk[v.GetSpec().GetName()] = true
		}
	}
	writers, groups := volumeWriters(s, n, func(name string) bool { return onDisk[name] }), make(map[string][]string)
	for name := range onDisk {
		if groups[name] == nil {
			members := group.Of(writers, name)
			for _, member := range members {
				groups[member] = members
			}
		}
	}
	return groups
}

// volumeWriters returns the writers of the selected volumes on one node, or on all nodes if that node is nil.
func volumeWriters(s *State, only *clusterpb.Node, selected func(name string) bool) group.Writers {
	writers := make(group.Writers)
	add := func(names []string) {
		writers.Add(slices.DeleteFunc(names, func(name string) bool { return !selected(name) })...)
	}
	addTask := func(t *clusterpb.Task) {
		n, _ := s.Node(cmp.Or(t.GetNodeId(), t.GetSlotNodeId()))
		elsewhere := only != nil && cmp.Or(t.GetNodeId(), only.GetId()) != only.GetId()
		if !elsewhere && !lifecycle.Ended(t.GetStatus().GetState()) {
			add(spec.WritableVolumes(t, cmp.Or(only, n)))
		}
	}
	for svc := range s.Services() {
		if len(pod.Mounts(svc.GetSpec().GetTask())) > 1 {
			for t := range spec.NextTasks(svc, s.TasksOf(svc.GetId()), s.Nodes()) {
				addTask(t)
			}
		}
	}
	nodes := []*clusterpb.Node{only}
	if only == nil {
		nodes = slices.DeleteFunc(slices.Collect(s.Nodes()), func(n *clusterpb.Node) bool { return len(n.GetVolumes()) < 2 })
	}
	for _, n := range nodes {
		for t := range s.TasksOn(n.GetId()) {
			addTask(t)
		}
		for _, names := range containerGroups(s, n) {
			add(names)
		}
	}
	return writers
}

// containerGroups returns the volumes that a node's standalone containers write together. A stray or superseded copy
// does not count, because it would pass its group's settings to an unrelated volume with the same name.
func containerGroups(s *State, n *clusterpb.Node) map[string][]string {
	groups := make(map[string][]string)
	isOwn := func(c *clusterpb.VolumeCopy) bool { return c.GetNodeId() == n.GetId() }
	for _, v := range n.GetVolumes() {
		if key, name := v.GetContainerGroup(), v.GetSpec().GetName(); key != "" && slices.ContainsFunc(VolumeCopies(s, name), isOwn) {
			groups[key] = append(groups[key], name)
		}
	}
	return groups
}
