package recovery_test

import (
	"testing"
	"time"

	"github.com/muster/muster/manager/recovery"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore"
)

// Leaving a rehearsal deletes only the volumes that are newer than this time.
func TestRecoveredRehearsalKeepsItsStartTime(t *testing.T) {
	start, later := restore(), restore()
	start.Isolated, start.Rehearsal = true, new(clusterpb.Rehearsal)
	later.Own, later.Members = &resp{Term: 2, Index: 100}, []raftstore.Member{{ID: later.Self, Voter: true}}
	later.Now = later.Now.Add(time.Hour)
	st := cluster(t)
	for _, c := range []recovery.Case{start, later} {
		p, err := recovery.Decide(st, c)
		if err != nil {
			t.Fatal(err)
		}
		if st, err = apply(st, p, c); err != nil {
			t.Fatal(err)
		}
		if r := st.Cluster().GetRecovery(); r.GetRehearsal() == nil || r.GetEpoch() != p.Epoch || !r.GetAt().AsTime().Equal(start.Now) {
			t.Errorf("the recovery at %s has recorded %v", c.Now, r)
		}
	}
}
