package state_test

import (
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

func TestRestoreSupersedesOtherCopies(t *testing.T) {
	at := func(phase clusterpb.VolumeRestore_Phase) *clusterpb.VolumeRestore {
		return &clusterpb.VolumeRestore{Id: "r", Phase: phase, Source: "data", NodeId: "n2", BackupId: "b"}
	}
	put := func(from, to *clusterpb.VolumeRestore) *raftpb.Change {
		return state.PutVolumeRestores(&raftpb.PutVolumeRestores_Item{Spec: &clusterpb.VolumeSpec{Name: "data"}, From: from, To: to})
	}
	s := restoreGolden(t, "volume-restore", commands([][]*raftpb.Change{
		{cluster(), node("n1"), node("n2"), state.RaiseFormat(format.Fourth, nil), reportsVolumes("n1", "data")},
		{put(nil, at(volume.RestoreInstalling)), reportsVolumes("n2", "data")},
		{state.SetDataRestore(&clusterpb.DataRestore{Origin: &clusterpb.BackupSpec{Destination: "/mnt"}})},
		{put(at(volume.RestoreInstalling), at(volume.RestoreDone))},
	}))
	if copies := state.VolumeCopies(s, "data"); len(copies) != 1 || copies[0].GetNodeId() != "n2" {
		t.Errorf("the current copies are %v", copies)
	}
	if _, err := raftstore.DryRun(s, put(at(volume.RestoreInstalling), at(volume.RestoreFailed))); !errdefs.IsConflict(err) {
		t.Errorf("a late result: %v, want a conflict", err)
	}
}
