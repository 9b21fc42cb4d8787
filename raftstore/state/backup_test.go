package state_test

import (
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestBackupSchedule(t *testing.T) {
	spec := &clusterpb.BackupSpec{Schedule: "@daily", Destination: "s3://bucket", S3Secret: "key"}
	failed, stored := &clusterpb.BackupAttempt{Err: "full"}, &clusterpb.BackupAttempt{Name: "a.age"}
	const version = 2 // the index of the second entry
	s := restoreGolden(t, "backup", commands([][]*raftpb.Change{
		{cluster(), secret("f1", "key", "content")},
		{state.PutBackupSpec(spec)},
		{state.RecordBackup(version, failed)},
		{state.RecordBackup(version, stored)},
		{state.RecordBackup(version, failed), state.RecordBackup(version, failed)},
		{state.RecordBackup(version-1, stored)},
	}))
	b := s.Cluster().GetBackups()
	if b.GetFailures() != 2 || b.GetLastSuccess().GetName() != "a.age" || b.GetLastFailure().GetErr() != "full" || s.Cluster().GetVersion() != 1 {
		t.Errorf("the cluster is %v", s.Cluster())
	}
	if _, err := storetest.TryAt(s, s.Time, state.DeleteFile("f1")); !errdefs.IsFailedPrecondition(err) {
		t.Errorf("removing the schedule's secret: %v", err)
	}
	if b := storetest.Apply(t, s, state.PutBackupSpec(spec)).Cluster().GetBackups(); b.GetFailures() > 0 || b.GetLastSuccess() != nil {
		t.Errorf("a new schedule kept the previous results: %v", b)
	}
	s = storetest.Apply(t, s, state.PutBackupSpec(nil), state.RecordBackup(0, stored), state.DeleteFile("f1"))
	if _, err := storetest.TryAt(s, s.Time, state.PutBackupSpec(spec)); !errdefs.IsNotFound(err) || s.Cluster().GetBackups() != nil {
		t.Errorf("a schedule without its secret: %v, %v", err, s.Cluster().GetBackups())
	}
}
