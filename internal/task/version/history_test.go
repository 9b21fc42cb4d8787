package version

import (
	"slices"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestAllGivesEachVersionItsKindAndVerdict(t *testing.T) {
	specOf := func(image string) *clusterpb.ServiceSpec {
		return &clusterpb.ServiceSpec{Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: image}}}}
	}
	svc := &clusterpb.Service{Spec: specOf("v1"), SpecVersion: 7, History: []*clusterpb.SpecRecord{
		{Spec: specOf("v1"), SpecVersion: 1},
		{Spec: specOf("v1"), SpecVersion: 1},
		{Spec: specOf("v2"), SpecVersion: 2, Outcome: clusterpb.SpecRecord_OUTCOME_COMPLETED},
		{Spec: specOf("v2"), SpecVersion: 3, Outcome: clusterpb.SpecRecord_OUTCOME_ROLLED_BACK, Restarts: 1},
		{Spec: specOf("v1"), SpecVersion: 4, Outcome: clusterpb.SpecRecord_OUTCOME_ROLLBACK_COMPLETED},
		{Spec: specOf("v2"), SpecVersion: 5, Outcome: clusterpb.SpecRecord_OUTCOME_FAILED},
		{Spec: specOf("v3"), SpecVersion: 6, Outcome: clusterpb.SpecRecord_OUTCOME_INTERRUPTED},
	}}
	type summary struct {
		records int
		kind    Kind
		verdict Verdict
	}
	earlier := []summary{{2, New, Passed}, {2, New, RolledBack}, {1, Rollback, Passed}, {1, New, Failed}, {1, New, Untested}}
	for verdict, status := range map[Verdict]*clusterpb.UpdateStatus{
		Untested: {State: clusterpb.UpdateStatus_STATE_PAUSED},
		Passed:   {State: clusterpb.UpdateStatus_STATE_COMPLETED},
		Failed:   {State: clusterpb.UpdateStatus_STATE_COMPLETED, Progress: []*clusterpb.SlotUpdate{{Failed: true}}},
	} {
		svc.Update = status
		var got []summary
		for _, v := range All(svc) {
			got = append(got, summary{len(v.Records), v.Kind, v.Verdict})
		}
		if want := append(slices.Clone(earlier), summary{1, Return, verdict}); !slices.Equal(got, want) {
			t.Errorf("with the status %v, the versions are %v, want %v", status, got, want)
		}
	}
}
