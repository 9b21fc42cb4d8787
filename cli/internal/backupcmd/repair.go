package backupcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/backupschedule"
	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/s3"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// repeat backs up the volumes under an unchanged schedule. If backups have vanished, it sets the schedule again, which
// starts without them.
func (s *setup) repeat(ctx context.Context, b *clusterpb.BackupSpec) error {
	if !s.hasVanished(ctx) {
		err := backupschedule.BackUpVolumes(ctx, s.env, false, nil)
		if err == nil || !s.hasVanished(ctx) { // the attempt may have discovered it
			return err
		}
	}
	s.env.Warn(command.Printable("earlier backups have vanished from " + b.GetDestination() + ", so the backups start again without them"))
	if err := backupschedule.Set(ctx, s.env, b, true, false); err != nil {
		return err
	}
	return backupschedule.BackUpVolumes(ctx, s.env, false, nil) // Set skips a volume whose backup is current
}

// hasVanished reports whether the leader has recorded the loss of the cluster's last backup, or of a volume's repository.
// An error counts as false, and recurs in the next request.
func (s *setup) hasVanished(ctx context.Context) bool {
	conn, _ := s.env.Control() // already connected
	c, _ := backupschedule.GetCluster(ctx, s.env)
	volumes, _ := client.ListVolumes(ctx, controlpb.NewVolumeServiceClient(conn))
	return c.GetBackups().GetSurvey().GetMissingFile() != "" || slices.ContainsFunc(volumes, func(v *controlpb.VolumeView) bool {
		status := v.GetBackup()
		return status.GetFailures() > 0 && status.GetLastFailure().GetFailure() == clusterpb.BackupAttempt_FAILURE_VANISHED
	})
}

// replacesAccessKey reports whether the environment has an access key, and the bucket rejects the stored one. A key that
// works is kept, because the environment may have a personal key with far more permissions.
func (s *setup) replacesAccessKey(ctx context.Context, b *clusterpb.BackupSpec) bool {
	if b.GetS3Secret() == "" || !s.store.HasKey(s.env) || s.store.CheckUnused() != nil {
		return false
	}
	conn, _ := s.env.Control() // already connected
	files, err := backuppb.NewBackupServiceClient(conn).ListBackups(ctx, &backuppb.ListBackupsRequest{})
	for err == nil {
		_, err = files.Recv()
	}
	if s3.IsDenied(err) {
		return true
	}
	fmt.Fprintf(s.env.Err, "The cluster keeps its access key. To store the key from the environment, run \"muster backup setup %s\".\n",
		command.Printable(b.GetDestination()))
	return false
}
