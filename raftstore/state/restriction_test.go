package state_test

import (
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestReleaseOfAVolumeOutlastsAnOlderPlan(t *testing.T) {
	restricted := func(name string) *clusterpb.VolumeRestriction {
		return &clusterpb.VolumeRestriction{Name: name, Writers: []*clusterpb.RestrictedWriter{{Service: "agent", AdminOnly: true}}}
	}
	s := restoreGolden(t, "restriction", commands([][]*raftpb.Change{
		{cluster()},
		{state.CreateVolume(&clusterpb.VolumeSpec{Name: "data"}, nil), state.PutVolumeRestriction(restricted("data")), state.PutVolumeRestriction(restricted("gone"))},
	}))
	data, _ := state.VolumeRestriction(s, "data")
	gone, _ := state.VolumeRestriction(s, "gone")
	v, _ := s.Volume("data")
	release := state.UpdateVolume(&raftpb.UpdateVolume{Name: "data", Version: v.GetVersion(), Release: true})
	s = storetest.ApplyAt(t, s, s.Time, release, state.DeleteVolumeRestriction(gone))

	s, out := s.Apply(s.Index+1, &raftpb.Command{ProposedAt: timestamppb.New(s.Time), Changes: []*raftpb.Change{state.PutVolumeRestriction(data)}})
	if !errdefs.IsConflict(out.Err) {
		t.Errorf("a plan from before the release: %v, want a conflict", out.Err)
	}
	if r, exists := state.VolumeRestriction(s, "data"); !exists || len(r.GetWriters()) > 0 {
		t.Errorf("the released volume has the record %v", r)
	}
	if r, exists := state.VolumeRestriction(s, "gone"); exists {
		t.Errorf("the deleted record is %v", r)
	}
}
