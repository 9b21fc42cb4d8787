// Package backupcmd implements "muster backup". See DESIGN.md.
package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/backupkey"
	"github.com/muster/muster/cli/internal/backupschedule"
	"github.com/muster/muster/cli/internal/backupstore"
	"github.com/muster/muster/cli/internal/permit"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/proto/backup"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/id"
)

// New returns the backup command.
func New(env *command.Env) *cobra.Command {
	return command.Group("backup", "Set up backups, check them, and restore data",
		newFetchCommand(env), newFilesCommand(env), newRestoreCommand(env), newSetupCommand(env), newStatusCommand(env))
}

type setup struct {
	env       *command.Env
	store     backupstore.Options
	schedule  string
	retention *clusterpb.BackupRetention
	force     bool
}

func newSetupCommand(env *command.Env) *cobra.Command {
	s := &setup{env: env}
	cmd := &cobra.Command{
		Use:   "setup [OPTIONS] [DESTINATION]",
		Short: "Schedule backups of the cluster and all volumes",
		Long: "Back up the cluster, its images and all present and future volumes to DESTINATION: s3://BUCKET[/PREFIX], or a directory that " +
			"all nodes mount. The command creates the backup key on this computer, waits for the first backups, and schedules weekly tests " +
			"for the services that can start alone.\n\nThe bucket's access key, endpoint and region come from the options or the AWS_* variables. " +
			"On a terminal, the command prompts for a missing access key.\n\n" +
			"Repeating the command keeps the backup key and all settings that you omit. Without DESTINATION, it also keeps the access key, " +
			"unless the bucket rejects it. If the earlier backups have vanished, the command starts without them. " +
			"A directory needs --force for that, because it may only be unmounted.",
		Example: "  muster backup setup s3://acme-backups/prod\n  muster backup setup --schedule @hourly --keep-rules hourly=24,daily=14",
		Args:    command.MaxArgs(1),
		RunE:    func(cmd *cobra.Command, _ []string) error { return s.run(cmd.Context(), cmd.Flags()) },
	}
	fs := cmd.Flags()
	s.store.AddFlags(fs)
	flags.Var(fs, "schedule", "", `a cron expression, @hourly or "@every DURATION" (default unchanged, or @daily)`,
		flags.Name, flags.Into(&s.schedule))
	flags.Var(fs, "keep-rules", "", "backups to keep (default unchanged, or daily=7,weekly=4,monthly=6)",
		backupschedule.KeepRules, flags.Into(&s.retention))
	flags.On(fs, &s.force, "force", "", "change the destination, share it with another cluster, or start again in an emptied directory")
	return cmd
}

func (s *setup) run(ctx context.Context, fs *pflag.FlagSet) error {
	if err := permit.Check(ctx, s.env, permit.ManageCluster, ""); err != nil {
		return err
	}
	c, err := backupschedule.GetCluster(ctx, s.env)
	if err != nil {
		return err
	}
	conn, _ := s.env.Control() // already connected
	old := c.GetBackups().GetSpec()
	defaults := &clusterpb.BackupSpec{Schedule: "@daily", Retention: &clusterpb.BackupRetention{Daily: 7, Weekly: 4, Monthly: 6}}
	next := proto.CloneOf(cmp.Or(old, defaults))
	next.Volumes = true
	next.Schedule = cmp.Or(s.schedule, next.GetSchedule())
	if fs.Changed("keep-rules") {
		next.Keep = 0
		next.Retention = s.retention
	}
	if required := old == nil || fs.NArg() > 0; required && fs.Arg(0) == "" {
		return command.Misusef("specify a destination: s3://BUCKET[/PREFIX], or a directory that all nodes mount")
	}
	destination := fs.Arg(0)
	if destination == "" && s.replacesAccessKey(ctx, old) {
		destination = old.GetDestination()
	}
	accessKey, err := s.setDestination(ctx, c, next, destination)
	switch {
	case err != nil:
		return err
	case old == nil:
		err = backupkey.Ensure(s.env, c, next)
	case moves(old, next) && !s.force:
		return fmt.Errorf("the backups go to %s, which the cluster could no longer restore from: to switch anyway, add --force", location(old))
	}
	if err := cmp.Or(err, backup.ValidateSpec(next), s.checkMounted(ctx, c.GetBackups(), next)); err != nil {
		return err
	}
	if err := s.apply(ctx, controlpb.NewFileServiceClient(conn), old, next, accessKey); err != nil {
		return err
	}
	defer printRecoveryKit(s.env, next) // the backups need the key even if a later step fails
	if err := scheduleTests(ctx, s.env, conn); err != nil {
		return err
	}
	backupschedule.WarnUnprotected(ctx, s.env, backupschedule.ListUnprotected(ctx, s.env), false)
	// A recovery should find the tests and the volumes' new backups in the state.
	env := *s.env
	if !proto.Equal(old, next) { // the new schedule's first backup has had a line
		env.Out = io.Discard
	}
	return backupschedule.BackUpCluster(ctx, &env, &backuppb.RunBackupScheduleRequest{})
}

// setDestination verifies a destination as far as the client can, and returns the access key to store, if any.
func (s *setup) setDestination(ctx context.Context, c *clusterpb.Cluster, next *clusterpb.BackupSpec, to string) ([]byte, error) {
	old := c.GetBackups().GetSpec()
	if old != nil && strings.TrimSuffix(to, "/") == strings.TrimSuffix(old.GetDestination(), "/") {
		to = old.GetDestination()
	}
	_, _, isS3 := backup.S3Location(to)
	keepsAccess := to == old.GetDestination() && !s.store.HasKey(s.env) && s.store.CheckUnused() == nil
	switch {
	case to == "" || keepsAccess:
		return nil, s.store.CheckUnused()
	case !isS3:
		setLocation(next, to, nil)
		next.S3Secret = ""
		return nil, s.store.CheckUnused()
	}
	if err := s.store.Discover(ctx, s.env, to, old); err != nil {
		return nil, err
	}
	files, err := s.store.Verify(ctx, s.env, to)
	server, accessKey := s.store.Origin(s.env, to)
	setLocation(next, to, server)
	if err != nil || !moves(old, next) {
		return accessKey, err
	}
	if !s.force && slices.ContainsFunc(files, func(f backupstore.File) bool { return f.ClusterID != c.GetId() }) {
		return nil, fmt.Errorf(`%s has the backups of another cluster: run "muster backup restore", use another prefix, or add --force`, to)
	}
	next.S3Secret = "backup-s3-" + id.Short(id.New())
	return accessKey, nil
}

func setLocation(b *clusterpb.BackupSpec, destination string, server *clusterpb.BackupSpec) {
	b.Destination = destination
	b.S3Endpoint = server.GetS3Endpoint()
	b.S3Region = server.GetS3Region()
	b.S3VirtualHosted = server.GetS3VirtualHosted()
}

// apply stores the access key and the schedule, and waits for the backups. It reverts a destination that the leader cannot use.
func (s *setup) apply(ctx context.Context, secrets controlpb.FileServiceClient, old, next *clusterpb.BackupSpec, accessKey []byte) (err error) {
	switch name := next.GetS3Secret(); {
	case accessKey != nil && name == old.GetS3Secret():
		fmt.Fprintf(s.env.Out, "Updating the access key in secret %s.\n", name)
		_, err = secrets.UpdateFile(ctx, &controlpb.UpdateFileRequest{Kind: file.Secret, File: name, Content: accessKey, NoRoll: true})
	case accessKey != nil:
		_, err = secrets.CreateFile(ctx, &controlpb.CreateFileRequest{Spec: &clusterpb.FileSpec{Kind: file.Secret, Name: name}, Content: accessKey})
		defer func() {
			if err != nil { // the removal is rejected if the schedule uses the secret
				_, _ = secrets.RemoveFile(context.WithoutCancel(ctx), &controlpb.RemoveFileRequest{Kind: file.Secret, File: name})
			}
		}()
	}
	if err != nil {
		return err
	}
	if proto.Equal(old, next) {
		return s.repeat(ctx, next)
	}
	if err = backupschedule.Set(ctx, s.env, next, true, false); err == nil {
		return nil
	}
	c, _ := backupschedule.GetCluster(ctx, s.env) // if the outcome is unknown, the schedule stays
	b := c.GetBackups()
	if rejected := c != nil && !proto.Equal(b.GetSpec(), next); rejected {
		return err
	}
	if unusable := moves(old, next) && b.GetLastSuccess() == nil && b.GetFailures() > 0; !unusable {
		printRecoveryKit(s.env, next)
		return fmt.Errorf("%w; repeat this command to complete the setup", err)
	}
	if _, errUndo := backupschedule.Put(ctx, s.env, &backuppb.SetBackupScheduleRequest{Spec: old}); errUndo != nil {
		return errors.Join(err, errUndo)
	}
	return fmt.Errorf("node %s cannot store backups in %s, so the schedule is unchanged: %s",
		b.GetLastFailure().GetHostname(), next.GetDestination(), b.GetLastFailure().GetErr())
}

func moves(old, next *clusterpb.BackupSpec) bool { return location(old) != location(next) }

// location returns the arguments that select a schedule's destination.
func location(b *clusterpb.BackupSpec) string {
	if b.GetS3Endpoint() == "" {
		return b.GetDestination()
	}
	return b.GetDestination() + " --s3-endpoint " + strings.TrimSuffix(b.GetS3Endpoint(), "/")
}

func printRecoveryKit(env *command.Env, b *clusterpb.BackupSpec) {
	key := "which this computer does not store in its default place"
	for path, recipient := range backupkey.Stored(env) {
		if slices.Contains(b.GetRecipients(), recipient) {
			key = path
		}
	}
	access := "an access key for the bucket"
	if b.GetS3Secret() == "" {
		access = "the directory " + b.GetDestination() + ", which must be on a file server"
	}
	source := location(b)
	if b.GetS3Region() != "" {
		source += " --s3-region " + b.GetS3Region()
	}
	if b.GetS3VirtualHosted() {
		source += " --s3-virtual-hosted"
	}
	fmt.Fprintf(env.Out, "\nKeep these outside the cluster, for example in a password manager. A recovery needs all of them:\n"+
		"  the backup key, %s\n  %s\n  the command: muster backup restore %s USER@HOST\n", key, access, command.Printable(source))
}
