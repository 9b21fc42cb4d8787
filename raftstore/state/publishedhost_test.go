package state_test

import (
	"maps"
	"testing"

	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestPublishedHosts(t *testing.T) {
	set := func(host, err string) *raftpb.Change {
		return state.SetPublishedHost(&raftpb.SetPublishedHost{Host: host, Err: err})
	}
	remove := state.SetPublishedHost(&raftpb.SetPublishedHost{Host: "gone.test", Delete: true})
	s := restoreGolden(t, "published-host", commands([][]*raftpb.Change{
		{cluster()},
		{set("repaired.test", "refused"), set("failing.test", ""), set("gone.test", "")},
		{set("repaired.test", ""), set("failing.test", "refused"), remove, remove},
	}))
	want := map[string]string{"repaired.test": "", "failing.test": "refused"}
	if got := s.Secrets().GetPublishedHosts(); !maps.Equal(got, want) {
		t.Errorf("the published hosts are %v, want %v", got, want)
	}
}
