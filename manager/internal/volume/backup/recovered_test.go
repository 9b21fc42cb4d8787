package backup

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// The state records a backup that has expired since. Only a recovery explains that.
func TestCleanupWithAnExpiredRecord(t *testing.T) {
	for _, recovered := range []bool{false, true} {
		inScene(t, func(s *scene) {
			s.report("w1", "db")
			s.pass(time.Minute)
			first := state.VolumeBackupStatus(s.store.State(), "db")
			s.pass(2 * day)
			s.setState("w1", clusterpb.NodeStatus_STATE_DOWN)
			s.expectStored("db", "2/00 3/00")
			if recovered {
				s.propose(state.SetRecovery(&clusterpb.Recovery{Epoch: s.store.State().Index + 1, At: timestamppb.Now()}))
			}
			err := s.scheduler.update(s.Context(), s.store.State(), "db", func(set *clusterpb.BackupSet) {
				set.Series[0].Status, set.CleanupDue = first, true
			})
			if err != nil {
				s.Fatal(err)
			}
			s.pass(10 * time.Minute)
			set, _ := state.BackupSet(s.store.State(), "db")
			if failed := set.GetCleanup().GetFailures() > 0; failed == recovered || set.GetCleanupDue() == recovered {
				s.Errorf("recovered is %t, and the set is %v", recovered, set)
			}
			s.expectStored("db", "2/00 3/00")
		})
	}
}
