package state

import (
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
)

// checkRehearsal rejects the settings with which a rehearsal would act on behalf of the original cluster. Every writer of
// backups takes its destination from the schedule, so a cluster without a schedule can write to none. Any destination is
// rejected, because two URLs or paths can refer to the same files.
func (tx *tx) checkRehearsal(c *raftpb.Change) error {
	const prefix = "this cluster is a rehearsal, which "
	switch {
	case tx.cluster.one().GetRecovery().GetRehearsal() == nil:
	case c.GetPutBackupSpec().GetSpec() != nil:
		return reject(precondition, prefix+"stores no backups")
	case c.GetCreateReceiver() != nil:
		return reject(precondition, prefix+"sends no notifications")
	case c.GetPutClusterSpec() != nil && spec.ACMEDirectory(c.GetPutClusterSpec().GetSpec()) != spec.NoACMEDirectory:
		return reject(precondition, prefix+"orders no certificates: the ACME directory must be none")
	}
	return nil
}
