package state_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// reportsCopy returns a node's report of the volume named data. The times are in Unix seconds.
func reportsCopy(nodeID string, created, used int64) *raftpb.Change {
	return state.ObserveNode(&raftpb.ObserveNode{Id: nodeID, Volumes: &raftpb.NodeVolumes{Volumes: []*clusterpb.NodeVolume{{
		Spec: &clusterpb.VolumeSpec{Name: "data"}, CreatedAt: &timestamppb.Timestamp{Seconds: created}, UsedAt: &timestamppb.Timestamp{Seconds: used},
	}}}})
}

func threeNodes(stateFormat uint32) []*raftpb.Change {
	return []*raftpb.Change{
		{Kind: &raftpb.Change_CreateCluster{CreateCluster: &raftpb.CreateCluster{Id: "c", Format: stateFormat}}},
		node("n1"), node("n2"), node("n3"),
	}
}

func dataCopies(s *state.State) string {
	var nodes []string
	for _, c := range state.VolumeCopies(s, "data") {
		if c.GetMissing() {
			nodes = append(nodes, c.GetNodeId()+" missing")
		} else {
			nodes = append(nodes, c.GetNodeId())
		}
	}
	return strings.Join(nodes, ", ")
}

// TestVolumeCopies starts each case with a written copy on n1.
func TestVolumeCopies(t *testing.T) {
	type changes = []*raftpb.Change
	removed, startEmpty := state.DeleteNode("n1", nil), state.ChooseVolumeCopy("data", "")
	move := &clusterpb.VolumeMove{Id: "m", Source: "n1", Target: "n2", Phase: clusterpb.VolumeMove_PHASE_COPYING}
	moved := changes{state.StartVolumeMove([]string{"data"}, move), reportsCopy("n2", 30, 30), state.AdvanceVolumeMove(move, clusterpb.VolumeMove_PHASE_CLEANING, "")}
	done := state.AdvanceVolumeMove(&clusterpb.VolumeMove{Id: "m", Phase: clusterpb.VolumeMove_PHASE_CLEANING}, clusterpb.VolumeMove_PHASE_DONE, "")
	replicas := service("s", "web")
	replicas.GetPutService().GetSpec().Task = withVolume("data")
	replicas.GetPutService().GetSpec().Mode = &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: 2}}
	for name, tt := range map[string]struct {
		changes changes
		want    string
	}{
		"its node is removed":                  {changes{removed}, "n1 missing"},
		"its directory disappears":             {changes{reportsVolumes("n1")}, "n1 missing"},
		"a reader creates it again":            {changes{reportsCopy("n1", 30, 0)}, "n1 missing"},
		"copy is restored in place":            {changes{reportsCopy("n1", 30, 30)}, "n1"},
		"copy returns":                         {changes{removed, reportsCopy("n2", 10, 25)}, "n2"},
		"an older snapshot returns":            {changes{removed, reportsCopy("n2", 10, 15)}, "n2, n1 missing"},
		"an unrelated copy appears":            {changes{removed, reportsCopy("n2", 11, 25)}, "n2, n1 missing"},
		"copy returns after it was superseded": {changes{removed, startEmpty, reportsCopy("n2", 10, 20)}, ""},
		"superseded copy is chosen":            {changes{removed, startEmpty, reportsCopy("n3", 30, 30), reportsCopy("n2", 10, 20), state.ChooseVolumeCopy("data", "n2")}, "n2"},
		"a superseded copy leaves and returns": {changes{startEmpty, removed, reportsCopy("n2", 10, 20)}, ""},
		"the volume is removed":                {changes{state.RemoveVolume("data"), reportsVolumes("n1")}, ""},
		"a missing volume is removed":          {changes{removed, state.RemoveVolume("data")}, ""},
		"volume is moved":                      {append(moved[:3:3], reportsVolumes("n1"), done), "n2"},
		"the source of a move returns":         {append(moved[:3:3], removed, done, reportsCopy("n3", 10, 20)), "n2"},
		"replicas have a copy on each node":    {changes{replicas, reportsCopy("n2", 11, 20), removed}, "n2"},
		"replicas have no other copy":          {changes{replicas, removed}, "n1 missing"},
	} {
		s := storetest.State(t, append(threeNodes(format.Third), reportsCopy("n1", 10, 20))...)
		for _, c := range tt.changes {
			s = storetest.Apply(t, s, c)
		}
		if got := dataCopies(s); got != tt.want {
			t.Errorf("%s: copies on %q, want %q", name, got, tt.want)
		}
	}
}

// A manager of the previous release must compute the same state from the same log.
func TestFormatTwoRecordsNoCopies(t *testing.T) {
	s := storetest.State(t, append(threeNodes(format.Second), reportsCopy("n1", 10, 20), reportsCopy("n2", 11, 20), reportsVolumes("n2"), state.DeleteNode("n1", nil))...)
	if got := volumeRecords(s); len(got) > 0 {
		t.Errorf("volume records %q", got)
	}
}

func TestMissingCopiesAreLimited(t *testing.T) {
	s := storetest.State(t, threeNodes(format.Third)...)
	for i := range int64(40) {
		nodeID := fmt.Sprint("gone", i)
		s = storetest.Apply(t, s, node(nodeID), reportsCopy(nodeID, i+1, i+1), state.DeleteNode(nodeID, nil))
	}
	if copies := state.VolumeCopies(s, "data"); len(copies) != 16 || copies[15].GetNodeId() != "gone39" {
		t.Errorf("copies on %s, want the last 16", dataCopies(s))
	}
}

func TestVolumeCopiesGolden(t *testing.T) {
	s := restoreGolden(t, "volume-copies", commands([][]*raftpb.Change{
		threeNodes(format.Third),
		{reportsCopy("n1", 10, 20), reportsCopy("n2", 11, 21)},
		{state.ChooseVolumeCopy("data", "n1")},
		{state.DeleteNode("n1", nil)},
	}))
	if got := dataCopies(s); got != "n1 missing" {
		t.Errorf("restored copies on %q", got)
	}
}

// A clone of a host looks like the same host after a rejoin, because both report the same volume copy. The clone must
// not replace the original node, which keeps writing to its own copy.
func TestCloneDoesNotReplaceOriginal(t *testing.T) {
	status := func(to clusterpb.NodeStatus_State) *raftpb.Change {
		return state.ObserveNode(&raftpb.ObserveNode{Id: "n1", Status: &clusterpb.NodeStatus{State: to}})
	}
	s := storetest.State(t, append(threeNodes(format.Third), status(clusterpb.NodeStatus_STATE_READY), reportsCopy("n1", 10, 20))...)
	s = storetest.Apply(t, s, node("n4"), reportsCopy("n4", 10, 20))
	for downAfter, want := range map[time.Duration]string{5 * time.Second: "n4", time.Hour: "n1, n4"} {
		if got := dataCopies(storetest.ApplyAt(t, s, s.Time.Add(downAfter), status(clusterpb.NodeStatus_STATE_DOWN))); got != want {
			t.Errorf("n1 is down %s after n4 has joined: copies on %q, want %q", downAfter, got, want)
		}
	}
}
