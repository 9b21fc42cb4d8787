package state_test

import (
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestBackupSets(t *testing.T) {
	scheduleTo := func(dir string) *raftpb.Change { return state.PutBackupSpec(&clusterpb.BackupSpec{Destination: dir}) }
	images := &clusterpb.BackupSet{Name: state.ImageBackups, Series: []*clusterpb.BackupSeries{{Id: "s1"}}, Images: map[string]uint64{"sha256:a": 0}}
	s := restoreGolden(t, "backup-set", commands([][]*raftpb.Change{
		{cluster(), scheduleTo("/a"), state.CreateBackupKey([]byte("first"))},
		{state.PutBackupSet(images)},
		{state.PutBackupSpec(nil)},
		{scheduleTo("/a/"), state.CreateBackupKey([]byte("second"))},
	}))
	if key := string(s.Secrets().GetBackupKey()); key != "first" || !state.ImageBackedUp(s, "sha256:a") {
		t.Errorf("a new schedule for the same destination lost the results, or changed the key to %q", key)
	}
	if _, err := storetest.TryAt(s, s.Time, state.PutBackupSet(images)); !errdefs.IsConflict(err) {
		t.Errorf("a write of an old version: %v", err)
	}
	s = storetest.Apply(t, s, scheduleTo("/b"))
	b, _ := state.BackupSet(s, state.ImageBackups)
	if state.ImageBackedUp(s, "sha256:a") || state.BackupSeriesOf(b, nil).GetIndex() != 2 {
		t.Errorf("after a change of the destination, the set is %v", b)
	}
	s = storetest.Apply(t, s, state.PutBackupSet(&clusterpb.BackupSet{Name: b.GetName(), Version: b.GetVersion()}))
	if b, ok := state.BackupSet(s, state.ImageBackups); ok {
		t.Errorf("a set without series remains: %v", b)
	}
}
