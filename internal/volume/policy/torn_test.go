package policy_test

import (
	"testing"

	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/policy/snapshothook"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestTornCopies(t *testing.T) {
	const frozen, hooked, unprepared = snapshothook.Frozen, snapshothook.Hooked, snapshothook.Unprepared
	for name, tt := range map[string]struct {
		declared, recorded clusterpb.Consistency
		want               policy.Torn
	}{
		"frozen":                         {frozen, frozen, policy.Torn{}},
		"a dump serves only the backup":  {hooked, hooked, policy.Torn{Standby: true}},
		"before the first capture":       {unprepared, frozen, policy.Torn{Standby: true, Backup: true}},
		"a container's or image's label": {frozen, unprepared, policy.Torn{Standby: true, Backup: true}},
		"the image has the hook":         {unprepared, hooked, policy.Torn{Standby: true}},
	} {
		p := &clusterpb.VolumeProtection{Standby: "w2", BackupSchedule: "@daily", Consistency: tt.declared}
		got := policy.TornCopies(p, &clusterpb.StandbyRound{Consistency: tt.recorded}, &clusterpb.BackupAttempt{Consistency: tt.recorded})
		if got != tt.want {
			t.Errorf("%s: %+v, want %+v", name, got, tt.want)
		}
	}
	if got := policy.TornCopies(&clusterpb.VolumeProtection{Consistency: unprepared}, nil, nil).Warnings(); got != nil {
		t.Errorf("a volume without copies has the warnings %q", got)
	}
}
