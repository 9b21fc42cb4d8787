package state_test

import (
	"slices"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestVolatileGolden(t *testing.T) {
	write := func(stack, name string, version uint64, content string) []*raftpb.Change {
		d := &clusterpb.Document{Stack: stack, Resource: "events", Name: name, Version: version, Content: []byte(content)}
		return []*raftpb.Change{{Kind: &raftpb.Change_WriteVolatile{WriteVolatile: &raftpb.WriteVolatile{Document: d, Keep: 2, NeedsNamespace: stack == "gone"}}}}
	}
	s := restoreGolden(t, "volatile", commands([][]*raftpb.Change{
		write("shop", "a", 0, "first"),
		write("shop", "b", 0, "evicted"),
		write("shop", "a", 1, "renewed"),
		write("shop", "a", 1, "stale"),
		write("shop", "c", 0, "newest"),
		write("blog", "a", 0, "deleted"),
		write("blog", "a", 6, ""),
		write("blog", "a", 6, "resurrected"),
		write("gone", "a", 0, "orphaned"),
	}))
	var got []string
	for d := range state.DocumentsOf(s, "events") {
		got = append(got, string(d.GetContent()))
	}
	if want := []string{"renewed", "newest"}; !slices.Equal(got, want) {
		t.Errorf("the events are %q, want %q", got, want)
	}
}
