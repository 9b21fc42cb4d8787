package state_test

import (
	"slices"
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestPrerequisitesEndOnlyForTheirOwnDeploy(t *testing.T) {
	readAt := func(since uint64) *clusterpb.Service {
		return &clusterpb.Service{Id: "s1", Prerequisites: &clusterpb.Prerequisites{Since: since}}
	}
	s := restoreGolden(t, "prerequisites", commands([][]*raftpb.Change{
		threeNodes(format.Seventh),
		{state.ChangeStack(&raftpb.ChangeStack{
			Name: "shop", Services: []*raftpb.PutService{service("s1", "web").GetPutService()},
			Prerequisites: map[string]*clusterpb.Prerequisites{"s1": {Services: []string{"db", "migrate"}}},
		})},
		{state.ClearPrerequisites(readAt(2), []string{"db"})},
		{state.ClearPrerequisites(readAt(1), []string{"migrate"})},
	}))
	waiting := slices.Collect(state.WaitingServices(s, ""))
	if len(waiting) != 1 || !slices.Equal(waiting[0].GetPrerequisites().GetServices(), []string{"migrate"}) {
		t.Fatalf("got %v, want web, which waits for migrate", waiting)
	}
	s = storetest.Apply(t, s, service("s2", "db"), service("s3", "migrate"))
	for id, want := range map[string]int{"s2": 0, "s3": 1, "removed": 1} {
		if got := slices.Collect(state.WaitingServices(s, id)); len(got) != want {
			t.Errorf("a change of %s concerns %d services, want %d", id, len(got), want)
		}
	}
	s = storetest.Apply(t, s, state.ClearPrerequisites(waiting[0], []string{"migrate"}))
	if waiting = slices.Collect(state.WaitingServices(s, "")); len(waiting) > 0 {
		t.Errorf("%v still waits", waiting)
	}
}

func TestDeployConflictsWithAJobThatHasStartedSinceItsPlan(t *testing.T) {
	deploy := state.ChangeStack(&raftpb.ChangeStack{Name: "shop", IdleJobs: []string{"s1"}})
	s := storetest.State(t, append(threeNodes(format.Seventh), service("s1", "migrate"), task("t1", "s1"))...)
	for _, step := range []struct {
		change    *raftpb.Change
		conflicts bool
	}{
		{node("n4"), false},
		{state.AssignTask("t1", "n1", nil), true},
		{observe("t1", lifecycle.Complete), false},
	} {
		s = storetest.Apply(t, s, step.change)
		if _, err := storetest.TryAt(s, s.Time, deploy); errdefs.IsConflict(err) != step.conflicts {
			t.Errorf("after %v: got %v, want a conflict: %t", step.change, err, step.conflicts)
		}
	}
}
