package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/backupschedule"
	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/s3"
	"github.com/muster/muster/proto/backup"
	backuppb "github.com/muster/muster/proto/backup/v1"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// repeat backs up the volumes under an unchanged schedule. If backups have vanished, it sets the schedule again, which
// starts without them.
func (s *setup) repeat(ctx context.Context, b *clusterpb.BackupSpec) error {
	if s.mayBeUnmounted(b) || !s.hasVanished(ctx) { // a directory may have been mounted again
		err := backupschedule.BackUpVolumes(ctx, s.env, false, nil)
		if err == nil || !s.hasVanished(ctx) { // the attempt may have discovered it
			return err
		}
	}
	if s.mayBeUnmounted(b) {
		return unmountedError(b)
	}
	s.env.Warn(command.Printable("earlier backups have vanished from " + b.GetDestination() + ", so the backups start again without them"))
	if err := backupschedule.Set(ctx, s.env, b, true, false); err != nil {
		return err
	}
	return backupschedule.BackUpVolumes(ctx, s.env, false, nil) // Set skips a volume whose backup is current
}

// mayBeUnmounted reports whether vanished backups may still exist. An unmounted directory looks like an emptied one, so only
// --force shows that they are gone.
func (s *setup) mayBeUnmounted(b *clusterpb.BackupSpec) bool {
	_, _, isS3 := backup.S3Location(b.GetDestination())
	return !isS3 && !s.force
}

func unmountedError(b *clusterpb.BackupSpec) error {
	return fmt.Errorf("the earlier backups are missing from %s: mount it on all nodes, or add --force if it was emptied", b.GetDestination())
}

// checkMounted fails before the setup writes to a directory that has lost its backups.
func (s *setup) checkMounted(ctx context.Context, old *clusterpb.BackupSchedule, next *clusterpb.BackupSpec) error {
	if old.GetLastSuccess() == nil || moves(old.GetSpec(), next) || !s.mayBeUnmounted(next) {
		return nil
	}
	count, err := s.countBackups(ctx)
	setsSchedule := !proto.Equal(old.GetSpec(), next) // which starts without the missing repositories
	if err == nil && count == 0 || setsSchedule && s.hasVanished(ctx) {
		return unmountedError(next)
	}
	return nil
}

// countBackups returns the number of the cluster's backups at the destination.
func (s *setup) countBackups(ctx context.Context) (count int, _ error) {
	conn, _ := s.env.Control() // already connected
	stream, err := backuppb.NewBackupServiceClient(conn).ListBackups(ctx, &backuppb.ListBackupsRequest{})
	for err == nil {
		var page *backuppb.ListBackupsResponse
		page, err = stream.Recv()
		count += len(page.GetFiles())
	}
	if errors.Is(err, io.EOF) {
		return count, nil
	}
	return 0, err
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
	if _, err := s.countBackups(ctx); call.ReasonOf(err) == s3.KeyRejected {
		return true
	}
	fmt.Fprintf(s.env.Err, "The cluster keeps its access key. To store the key from the environment, run \"muster backup setup %s\".\n",
		command.Printable(b.GetDestination()))
	return false
}
