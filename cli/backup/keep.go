package backup

import (
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/volume/policy"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// keepRules parses the value of --keep-rules like a volume's --backup-keep.
var keepRules = flags.Kind[*clusterpb.BackupRetention]{Name: "rules", Parse: func(value string) (*clusterpb.BackupRetention, error) {
	p := new(clusterpb.VolumeProtection)
	err := policy.Set(p, policy.KeepLabel, value)
	return p.GetRetention(), err
}}

// shortening describes how spec would shorten the history of old, or returns "".
func shortening(old, spec *clusterpb.BackupSpec) string {
	history := func(s *clusterpb.BackupSpec) *clusterpb.VolumeProtection {
		return &clusterpb.VolumeProtection{BackupSchedule: s.GetSchedule(), Retention: policy.ClusterRetention(s)}
	}
	return policy.Shortening(history(old), history(spec))
}
