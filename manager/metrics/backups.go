package metrics

import (
	"time"

	"github.com/muster/muster/internal/metric"
	volumebackup "github.com/muster/muster/manager/internal/volume/backup"
	"github.com/muster/muster/proto/backup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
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

// collectVolumeBackups exports the status of the volumes that have a backup schedule, and of the images.
func collectVolumeBackups(out metric.Out, st *state.State) {
	var (
		overdue  = out.Gauge("muster_volume_backup_overdue", "Whether a volume's backup is over an hour late, or all so far have failed.", "volume")
		failures = out.Gauge("muster_volume_backup_consecutive_failures", "Attempts that have failed since the last success.", "volume")
		last     = out.Gauge("muster_volume_backup_last_success_timestamp_seconds", "When the last successful backup began; 0 if there is none.", "volume")
		size     = out.Gauge("muster_volume_backup_last_size_bytes", "Size of the files in the last backup.", "volume")
		check    = out.Gauge("muster_volume_backup_check_failed", "Whether the last check of the repository failed.", "volume")
	)
	for _, s := range metric.Limit(out, "backup", volumebackup.Statuses(st, time.Now())) {
		overdue.Set(metric.Bool(s.Late), s.Name)
		failures.Set(float64(s.Failures), s.Name)
		last.Set(float64(s.LastSuccess.GetAt().GetSeconds()), s.Name)
		size.Set(float64(s.LastSuccess.GetSizeBytes()), s.Name)
		check.Set(metric.Bool(s.CheckFailed), s.Name)
	}
}
