package history

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// TestHistoryEntries checks that an entry without a rollout has no outcome, and that only the
// current rollout can be in progress.
func TestHistoryEntries(t *testing.T) {
	svc := &clusterpb.Service{
		SpecVersion: 4, Update: &clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_UPDATING},
		History: []*clusterpb.SpecRecord{
			{Number: 1, SpecVersion: 1},
			{Number: 2, SpecVersion: 2, Rolled: true, Outcome: clusterpb.SpecRecord_OUTCOME_INTERRUPTED},
			{Number: 3, SpecVersion: 2, Outcome: clusterpb.SpecRecord_OUTCOME_INTERRUPTED},
			{Number: 4, SpecVersion: 3, Rolled: true, Outcome: clusterpb.SpecRecord_OUTCOME_ROLLED_BACK},
			{Number: 5, SpecVersion: 4, Rolled: true},
		},
	}
	var got []string
	for _, e := range Entries(svc) {
		got = append(got, string(e.State))
	}
	if diff := cmp.Diff([]string{"", "interrupted", "", "rolled_back", "updating", ""}, got); diff != "" {
		t.Errorf("outcomes (-want +got):\n%s", diff)
	}
}
