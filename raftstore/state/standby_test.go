package state_test

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// TestVolumeFailoverGolden also checks that a copy stays fenced when its host joins again as n3.
func TestVolumeFailoverGolden(t *testing.T) {
	order := &raftpb.SetVolumeStatus_Standby{Standby: &clusterpb.VolumeStandby{Source: "n1", Target: "n2"}}
	m := &clusterpb.VolumeMove{Id: "m", Failover: true, Source: "n1", Target: "n2", Phase: volume.Copying}
	s := restoreGolden(t, "volume-failover", commands([][]*raftpb.Change{
		threeNodes(format.Fourth),
		{reportsCopy("n1", 10, 20), state.SetVolumeStatus(&raftpb.SetVolumeStatus{Name: "data", Status: order})},
		{state.StartVolumeMove([]string{"data"}, m)},
		{reportsCopy("n2", 30, 30), state.AdvanceVolumeMove(m, volume.Done, "")},
		{state.DeleteNode("n1", nil), reportsCopy("n3", 10, 40)},
		{state.RemoveVolumeCopy("data", "n3")},
	}))
	v, _ := s.Volume("data")
	if old := v.GetCopies(); dataCopies(s) != "n2" || len(old) != 1 || !old[0].GetFenced() || !old[0].GetRemoved() {
		t.Errorf("the data is on %q, and the other copies are %v", dataCopies(s), old)
	}
}
