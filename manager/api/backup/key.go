package backup

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"slices"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/manager/internal/volume/repository"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

const keyNotRotated = `a former recipient may still be able to read new backups of volumes and images: ` +
	`run "muster swarm upgrade --finalize", and then "muster swarm backup schedule rotate-key"`

// planSchedule returns the change that sets the schedule. A recipient has had the backup key, as part of the cluster's
// backups, so its removal replaces the key. If the state format does not permit that, hazards reports it.
func planSchedule(st *state.State, r *backuppb.SetBackupScheduleRequest) (change *raftpb.Change, hazards []string, _ error) {
	change = state.PutBackupSpec(r.GetSpec())
	if err := check(st, r.GetSpec()); err != nil {
		return nil, nil, err
	}
	switch revokes := r.GetSpec() != nil && len(st.Secrets().GetBackupKey()) > 0 && removesRecipient(st, r.GetSpec()); {
	case r.GetRotateKey():
		if err := cmp.Or(repository.Check(st, r.GetSpec()), feature.BackupKeyRotation.Require(st.Cluster(), "a new backup key")); err != nil {
			return nil, nil, err
		}
	case !revokes:
		return change, nil, nil
	case !feature.BackupKeyRotation.In(st.Cluster()):
		return change, []string{keyNotRotated}, nil
	}
	key := make([]byte, sha256.Size)
	rand.Read(key)
	change.GetPutBackupSpec().BackupKey = key
	return change, nil, nil
}

// removesRecipient reports whether a former recipient may be missing from next. Of a schedule that was removed before
// state format 7, the state has at most a digest of the recipients, so only the same list proves that none is missing.
func removesRecipient(st *state.State, next *clusterpb.BackupSpec) bool {
	if old := slices.Concat(st.Cluster().GetBackups().GetSpec().GetRecipients(), st.Cluster().GetLastBackupRecipients()); len(old) > 0 {
		return slices.ContainsFunc(old, func(key string) bool { return !slices.Contains(next.GetRecipients(), key) })
	}
	same := false
	for set := range state.BackupSets(st) {
		if stored := set.GetRecipientsDigest(); stored != "" {
			if same = stored == repository.RecipientsDigest(next); !same {
				break
			}
		}
	}
	return !same
}
