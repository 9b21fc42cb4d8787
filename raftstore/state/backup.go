package state

import (
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// PutBackupSpec replaces the backup schedule, or removes it if spec is nil.
func PutBackupSpec(spec *clusterpb.BackupSpec) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_PutBackupSpec{PutBackupSpec: &raftpb.PutBackupSpec{Spec: spec}}}
}

// RecordBackup records an attempt, unless the schedule no longer has that version.
func RecordBackup(version uint64, attempt *clusterpb.BackupAttempt) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_RecordBackup{RecordBackup: &raftpb.RecordBackup{Version: version, Attempt: attempt}}}
}

// IsBackupSecret reports whether f is the secret that the backup schedule names.
func IsBackupSecret(c *clusterpb.Cluster, f *clusterpb.File) bool {
	return f.GetSpec().GetKind() == clusterpb.FileKind_FILE_KIND_SECRET && f.GetSpec().GetName() == c.GetBackups().GetSpec().GetS3Secret()
}

// BackupSecret returns the present content of the secret that spec names. It is empty if
// a driver keeps it.
func BackupSecret(s *State, spec *clusterpb.BackupSpec) (content []byte, exists bool) {
	f, exists := s.FileByName(clusterpb.FileKind_FILE_KIND_SECRET, spec.GetS3Secret())
	content, _ = s.FileContent(f.GetId(), file.Present(f).GetNumber())
	return content, exists
}

// putBackupSpec leaves the cluster's version alone, which is that of its spec.
func putBackupSpec(tx *tx, next *clusterpb.BackupSpec) error {
	old := tx.cluster.one()
	if old == nil {
		return noCluster()
	}
	if name := next.GetS3Secret(); name != "" {
		if _, ok := tx.FileByName(clusterpb.FileKind_FILE_KIND_SECRET, name); !ok {
			return refuse(notFound, "there is no secret %q", name)
		}
	}
	c := shallow(old)
	c.Backups = nil
	if next != nil {
		c.Backups = &clusterpb.BackupSchedule{Version: tx.index, Spec: next}
	}
	set(tx, &tx.cluster, c)
	return nil
}

func recordBackup(tx *tx, r *raftpb.RecordBackup) {
	old := tx.cluster.one()
	if old.GetBackups() == nil || old.GetBackups().GetVersion() != r.GetVersion() {
		return
	}
	c, b := shallow(old), shallow(old.GetBackups())
	if r.GetAttempt().GetErr() == "" {
		b.LastSuccess, b.Failures = r.GetAttempt(), 0
	} else {
		b.LastFailure, b.Failures = r.GetAttempt(), b.GetFailures()+1
	}
	c.Backups = b
	set(tx, &tx.cluster, c)
}

// setBackBackups moves the attempts, from which the next one is counted.
func setBackBackups(old *clusterpb.Cluster, by time.Duration) *clusterpb.Cluster {
	if old.GetBackups() == nil {
		return old
	}
	c, b := shallow(old), shallow(old.GetBackups())
	for _, attempt := range []**clusterpb.BackupAttempt{&b.LastSuccess, &b.LastFailure} {
		if *attempt != nil {
			*attempt = shallow(*attempt)
			earlier(by, &(*attempt).At)
		}
	}
	c.Backups = b
	return c
}
