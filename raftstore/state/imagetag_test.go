package state_test

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// TestImageTagGolden checks when records are created and deleted. Their effect is tested in manager/resolver.
func TestImageTagGolden(t *testing.T) {
	manager := func(id string) *raftpb.Change {
		return state.PutNode(&raftpb.PutNode{Id: id, Role: clusterpb.NodeRole_NODE_ROLE_MANAGER})
	}
	report := func(id string, at int64, names ...string) *raftpb.Change {
		list := &raftpb.NodeImages{}
		for _, name := range names {
			list.Images = append(list.Images, &clusterpb.NodeImage{Name: name, Digest: name + id, Loaded: true, TaggedAt: at})
		}
		return state.ObserveNode(&raftpb.ObserveNode{Id: id, Images: list})
	}
	history := commands([][]*raftpb.Change{
		{state.CreateCluster(&raftpb.CreateCluster{Id: "c"}), manager("m1"), manager("m2")},
		{report("m1", 1, "kept:1", "withdrawn:1"), report("m2", 2, "kept:1", "withdrawn:1", "removed:1", "lost:1")},
		{{Kind: &raftpb.Change_RaiseFormat{RaiseFormat: &raftpb.RaiseFormat{Format: format.Fourth, Readers: []string{"m1", "m2"}}}}},
		{report("m2", 2, "kept:1", "lost:1")},
		{state.DeleteNode("m2", nil)},
	})
	for tag := range state.ImageTags(replay(t, encode(t, history[:2]))) {
		t.Errorf("an older format has the record %v", tag)
	}
	s := restoreGolden(t, "imagetag", history)
	for name, want := range map[string]string{"kept:1": "m2", "withdrawn:1": "m2", "removed:1": "", "lost:1": ""} {
		if tag, _ := state.ImageTag(s, name); tag.GetNodeId() != want || tag.GetWithdrawn() != (name == "withdrawn:1") {
			t.Errorf("%s has the record %v, want one from node %q", name, tag, want)
		}
	}
}
