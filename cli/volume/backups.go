package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/backupprogress"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/volume/retention"
	backuppb "github.com/muster/muster/proto/backup/v1"
)

func newBackupsCommand(env *command.Env) *cobra.Command {
	return command.Group("backups", "Manage the backups of volumes at the cluster's backup destination",
		newBackupsAcceptCommand(env),
		newBackupsApplyCommand(env),
		newBackupsCheckCommand(env),
		newBackupsCreateCommand(env),
		newBackupsKeyCommand(env),
		newBackupsListCommand(env),
		newBackupsRemoveCommand(env),
		newBackupsRestoreCommand(env),
		newBackupsTestCommand(env),
	)
}

func newBackupsCreateCommand(env *command.Env) *cobra.Command {
	var quiet bool
	r := new(backuppb.CreateVolumeBackupRequest)
	cmd := &cobra.Command{
		Use:   "create [OPTIONS] VOLUME",
		Short: "Back up a volume now",
		Long: "Back up a volume now, together with the other volumes that its workload writes to, and wait for the result. " +
			"The workload keeps running, apart from a short pause. The backup displaces no scheduled one. It expires unless it has a name.",
		Args: command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Name = args[0]
			return createBackup(cmd.Context(), env, r, quiet)
		},
	}
	name := flags.Kind[string]{Name: "string", Parse: func(s string) (string, error) { return s, retention.ValidateName(s) }}
	flags.Var(cmd.Flags(), "name", "", "name the backup, and keep it until it is removed", name, flags.Into(&r.BackupName))
	flags.On(cmd.Flags(), &quiet, "quiet", "q", "show only IDs")
	return cmd
}

func createBackup(ctx context.Context, env *command.Env, r *backuppb.CreateVolumeBackupRequest, quiet bool) error {
	var unnamed bool
	err := backupprogress.WithClient(ctx, env, func(api backuppb.VolumeBackupServiceClient) error {
		stream, err := api.CreateVolumeBackup(ctx, r)
		if err != nil {
			return err
		}
		return backupprogress.Follow(env, func() (*backuppb.CreateVolumeBackupResponse, error) {
			resp, err := stream.Recv()
			b := resp.GetUpdate().GetResult().GetBackup()
			unnamed = unnamed || b != nil && b.GetName() != r.GetBackupName()
			return resp, err
		}, quiet)
	})
	if err == nil && unnamed {
		return errors.New(`the backup is stored without its name, and will expire: the leader or the volume's node runs an older version: run "muster swarm upgrade"`)
	}
	return err
}

func newBackupsListCommand(env *command.Env) *cobra.Command {
	return noun.List[*command.Env, *backuppb.VolumeBackup]{
		Connect: func() (*command.Env, error) { return env, nil },
		Table: func() render.Table {
			return render.Table{
				{Field: "ID", Header: "ID"},
				{Field: "Name", Header: "NAME"},
				{Field: "Taken", Header: "TAKEN"},
				{Field: "Node", Header: "NODE"},
				{Field: "Size", Header: "SIZE"},
				{Field: "Copy", Header: "COPY"},
				{Field: "Kept", Header: "KEPT"},
				{Field: "BackupName", Header: "BACKUP NAME"},
				{Field: "Test", Header: "TEST"},
				{Field: "Files", Header: "FILES", Hidden: true},
				{Field: "Manual", Header: "MANUAL", Hidden: true},
				{Field: "Key", Header: "KEY", Hidden: true},
			}
		},
		Find: listBackups,
		Rows: noun.Each(func(v *backuppb.VolumeBackup) render.Row {
			b, of := v.GetBackup(), "current"
			if v.GetFormer() {
				of = "former"
			}
			if v.GetOtherCluster() {
				of = "other"
			}
			return render.Row{
				"ID": backupprogress.ShortID(b), "Name": cmp.Or(strings.Join(b.GetImageNames(), ", "), v.GetName()),
				"Taken": b.GetAt().AsTime().Format(time.RFC3339), "Node": b.GetHostname(), "Size": human.Size(b.GetSizeBytes()), "Copy": of,
				"Key":  map[bool]string{false: "current", true: "former"}[b.GetFormerKey()],
				"Kept": strings.Join(v.GetReasons(), ","), "BackupName": b.GetName(), "Files": b.GetFiles(), "Manual": b.GetManual(),
				"Test": testResult(v, env.Now()),
			}
		}),
	}.Command(env, &cobra.Command{
		Use:     "ls [OPTIONS] [VOLUME]",
		Aliases: []string{"list"},
		Short:   "List backups",
		Long: "List the backups of a volume, oldest first, even if the volume was removed. KEPT shows why retention keeps each backup. " +
			"The name @images lists the stored images. " +
			"Without VOLUME, list the last backup of each volume.",
		Args: command.MaxArgs(1),
	})
}

func listBackups(ctx context.Context, env *command.Env, args []string, _ filter.Values) ([]*backuppb.VolumeBackup, error) {
	if slices.Contains(args, "") {
		return nil, command.Misusef("the volume's name is empty")
	}
	return backupprogress.ListAndWarn(ctx, env, cmp.Or(args...))
}

func newBackupsCheckCommand(env *command.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "check VOLUME",
		Short: "Verify the backups of a volume",
		Long:  "Download and verify all backups of a volume, or of @images. The exit status is 1 if any data is damaged or missing.",
		Args:  command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return backupprogress.WithClient(cmd.Context(), env, func(api backuppb.VolumeBackupServiceClient) error {
				stream, err := api.CheckVolumeBackups(cmd.Context(), &backuppb.CheckVolumeBackupsRequest{Name: args[0]})
				for err == nil {
					if _, err = stream.Recv(); err == nil {
						fmt.Fprintf(env.Out, "The backups of %s are intact.\n", args[0])
					}
				}
				return err
			})
		},
	}
}

func newBackupsRemoveCommand(env *command.Env) *cobra.Command {
	r := new(backuppb.RemoveVolumeBackupsRequest)
	cmd := &cobra.Command{
		Use:     "rm [OPTIONS] VOLUME [BACKUP...]",
		Aliases: []string{"remove"},
		Short:   "Delete backups",
		Long: "Delete backups by name or ID, and free their space. " +
			"Retention never deletes the backups of a copy that was removed, restored over or otherwise replaced. " +
			"Deleting a held backup, or the last one that passed before a test failed, needs --force.",
		Args: command.MinArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Name, r.Ids = args[0], args[1:]
			return backupprogress.WithClient(cmd.Context(), env, func(api backuppb.VolumeBackupServiceClient) error {
				stream, err := api.RemoveVolumeBackups(cmd.Context(), r)
				for err == nil {
					var removed *backuppb.RemoveVolumeBackupsResponse
					if removed, err = stream.Recv(); err == nil {
						fmt.Fprintln(env.Out, removed.GetId())
					}
				}
				return err
			})
		},
		PostRun: func(cmd *cobra.Command, args []string) {
			if r.GetFormer() {
				warnSpared(cmd.Context(), env, args[0])
			}
		},
	}
	flags.On(cmd.Flags(), &r.Former, "former", "", "delete all backups of the volume's removed and replaced copies, except named and held ones")
	flags.On(cmd.Flags(), &r.Force, "force", "f", "delete a specified backup even if it may be the last good one")
	return cmd
}

// warnSpared names the backups that "rm --former" has left.
func warnSpared(ctx context.Context, env *command.Env, name string) {
	left, _ := listBackups(ctx, env, []string{name}, nil) // a removed volume without backups is not found
	for _, v := range left {
		if b := v.GetBackup(); v.GetFormer() {
			ref := command.Printable(cmp.Or(b.GetName(), backupprogress.ShortID(b)))
			env.Warn(fmt.Sprintf(`backup %s is named or held, or the last that passed a test, and stays: to delete it, run "muster volume backups rm %s %[1]s"`, ref, name))
		}
	}
}

func newBackupsKeyCommand(env *command.Env) *cobra.Command {
	var quiet bool
	cmd := &cobra.Command{
		Use:   "key [OPTIONS] VOLUME",
		Short: "Show the location and password of a volume's repository",
		Long:  "Print the shell commands that set restic's repository and password for the backups of a volume, or of @images.",
		Args:  command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			api, err := command.Client(env, backuppb.NewVolumeBackupServiceClient)()
			if err != nil {
				return err
			}
			r, err := api.GetVolumeBackupKey(cmd.Context(), &backuppb.GetVolumeBackupKeyRequest{Name: args[0]})
			quote := func(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
			switch {
			case err != nil:
			case quiet:
				fmt.Fprintln(env.Out, r.GetPassword())
			default:
				fmt.Fprintf(env.Out, "export RESTIC_REPOSITORY=%s\nexport RESTIC_PASSWORD=%s\n", quote(r.GetRepository()), quote(r.GetPassword()))
			}
			return err
		},
	}
	flags.On(cmd.Flags(), &quiet, "quiet", "q", "show only the password")
	return cmd
}
