package metrics

import (
	"time"

	"github.com/muster/muster/internal/metric"
	"github.com/muster/muster/proto/backup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// collectBackups exports the backup metrics. It exports zeros if there is no schedule, so that removing
// the schedule can trigger an alert.
func collectBackups(out metric.Out, b *clusterpb.BackupSchedule) {
	last := b.GetLastSuccess()
	out.Gauge("muster_backup_scheduled", "Whether the cluster has a backup schedule.").Set(metric.Bool(b != nil))
	out.Gauge("muster_backup_overdue", "Whether a scheduled backup is over an hour late, or all so far have failed.").Set(metric.Bool(backup.Overdue(b, time.Now())))
	out.Gauge("muster_backup_consecutive_failures", "Attempts that have failed since the last success.").Set(float64(b.GetFailures()))
	out.Gauge("muster_backup_last_success_timestamp_seconds", "When the last scheduled backup succeeded; 0 if none has.").Set(float64(last.GetAt().GetSeconds()))
	out.Gauge("muster_backup_last_size_bytes", "Size of the last successful scheduled backup.").Set(float64(last.GetSizeBytes()))
}
