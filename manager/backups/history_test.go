package backups

import (
	"slices"
	"testing"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestRetentionSparesScheduledBackups(t *testing.T) {
	name := func(day, hour int) string { return nameOf("c1", time.Date(2026, 1, day, hour, 0, 0, 0, time.UTC), 1) }
	var files []file
	for _, n := range []string{name(3, 0), name(4, 0), name(5, 0), name(6, 0), name(6, 10), name(6, 11)} {
		files = append(files, file{name: n})
	}
	for spec, want := range map[*clusterpb.BackupSpec][]string{
		{Keep: 2}: {name(3, 0), name(4, 0), name(6, 10)},
		{Retention: &clusterpb.BackupRetention{Weekly: 2}}: {name(3, 0), name(5, 0), name(6, 10), name(6, 11)},
		{}: nil,
	} {
		spec.Schedule = "@daily"
		c := &clusterpb.Cluster{Id: "c1", Backups: &clusterpb.BackupSchedule{Spec: spec}}
		if got := obsolete(files, c, name(6, 12), requested); !slices.Equal(got, want) {
			t.Errorf("%v deletes %q, want %q", spec, got, want)
		}
	}
}
