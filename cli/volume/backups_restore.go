package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/permit"
	"github.com/muster/muster/cli/internal/restorewatch"
	"github.com/muster/muster/cli/internal/undo"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/proto/access"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func newBackupsRestoreCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore [OPTIONS] VOLUME [BACKUP]",
		Short: "Restore a volume from its newest or a given backup",
		Long: "Restore a volume, and the volumes that were captured together with it. Their tasks keep running during the download, and then restart with the restored data. " +
			"If the volume's node is down or removed, the data goes to a node that can run the volume's services. " +
			"If the newest backup is doubtful, as after a failed test, the command prompts for a backup, and a script must name one. " +
			"The restore continues if this command is interrupted. If the restore fails, the volumes are unchanged. " +
			"The replaced data is kept for a day, and the command prints how to bring it back.",
		Args: command.MaxArgs(2),
	}
	r := &controlpb.StartRestoreRequest{}
	var cancel, status, detach, quiet bool
	fs := cmd.Flags()
	flags.Var(fs, "to", "", "restore only this volume, as a new volume with this name", flags.Name, flags.Into(&r.NewName))
	flags.Var(fs, "node", "", "node that gets the data", flags.Name, flags.Into(&r.Node))
	flags.On(fs, &r.Force, "force", "f", "give up the volume's current data without prompting")
	flags.On(fs, &cancel, "cancel", "", "cancel the restore of the volume, or dismiss its failure")
	flags.On(fs, &status, "status", "", "follow all unfinished restores instead of starting one")
	flags.On(fs, &detach, "detach", "d", "do not wait for the restore")
	flags.On(fs, &quiet, "quiet", "q", "suppress progress output")
	flags.On(fs, &r.HostOff, "host-off", "", hostOffUsage)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch starts := r.GetNewName()+r.GetNode() != "" || r.GetForce() || r.GetHostOff() || detach || len(args) > 1; {
		case status && (starts || cancel || len(args) > 0):
			return command.Misusef("--status takes no arguments, and no option except --quiet")
		case status:
			return restorewatch.Follow(cmd.Context(), env, "", quiet)
		case len(args) == 0 || slices.Contains(args, ""):
			return command.Misusef("specify a volume, and optionally the name or ID of a backup")
		case cancel && starts:
			return command.Misusef("--cancel takes only the name of a volume")
		case len(args) > 1:
			r.Backup = args[1]
		}
		r.Name = args[0]
		client, err := command.Client(env, controlpb.NewRestoreServiceClient)()
		if err != nil {
			return err
		}
		if !cancel {
			return restoreBackup(cmd.Context(), env, client, r, detach, quiet)
		}
		if _, err = client.CancelRestore(cmd.Context(), &controlpb.CancelRestoreRequest{Name: r.GetName()}); err == nil {
			fmt.Fprintln(env.Out, r.GetName())
		}
		return err
	}
	return cmd
}

func restoreBackup(ctx context.Context, env *command.Env, client controlpb.RestoreServiceClient, r *controlpb.StartRestoreRequest, detach, quiet bool) error {
	if r.GetNewName() == "" {
		if err := permit.CheckVolume(ctx, env, access.UseVolume, r.GetName()); err != nil {
			return err
		}
		list := listCopies(ctx, env, r.GetName(), !r.GetForce())
		list.show(env)
		list.warnOfNewer(env, controlpb.ListedCopy_KIND_BACKUP)
	}
	if r.GetBackup() == "" && env.AtTerminal() {
		if _, err := restorewatch.Choose(ctx, env, client, r); err != nil {
			return err
		}
	}
	guide, err := previewBackupRestore(ctx, env, client, r)
	if err != nil {
		return err
	}
	resp, err := client.StartRestore(ctx, r)
	if err != nil {
		return err
	}
	for _, note := range resp.GetLosses() {
		env.Warn(command.Printable(note))
	}
	switch started := resp.GetVolumes(); {
	case len(started) == 0:
	case detach:
		guide.PrintPending(started[0].GetRestore().GetId())
	default:
		if err := restorewatch.Follow(ctx, env, started[0].GetRestore().GetId(), quiet); err != nil {
			return err
		}
		guide.Print(ctx)
	}
	for _, v := range resp.GetVolumes() {
		fmt.Fprintln(env.Out, v.GetName())
	}
	return nil
}

// previewBackupRestore prints the warnings of a restore in place, and prompts on a terminal if it gives up data.
func previewBackupRestore(ctx context.Context, env *command.Env, client controlpb.RestoreServiceClient, r *controlpb.StartRestoreRequest) (*undo.Guide, error) {
	if r.GetNewName() != "" {
		return undo.ForChoice(ctx, env), nil
	}
	dry := proto.CloneOf(r)
	dry.DryRun = true
	preview, err := client.StartRestore(ctx, dry)
	if err != nil {
		return nil, err
	}
	guide := undo.ForBackup(ctx, env, preview.GetVolumes())
	guide.Warn()
	if r.GetForce() || !env.AtTerminal() || len(preview.GetLosses()) == 0 {
		return guide, nil
	}
	return guide, confirmBackupRestore(ctx, env, preview, r)
}

// confirmBackupRestore prompts, and restricts the request to the backup and the node that the user has seen.
func confirmBackupRestore(ctx context.Context, env *command.Env, preview *controlpb.StartRestoreResponse, r *controlpb.StartRestoreRequest) error {
	for _, v := range preview.GetVolumes() {
		if planned := v.GetRestore(); v.GetName() == r.GetName() {
			fmt.Fprintf(env.Err, "Backup %s was taken %s. If it is restored:\n", human.ID(planned.GetBackupId(), false), human.Ago(planned.GetCapturedAt(), time.Now()))
			r.Backup, r.Node, r.Force = planned.GetBackupId(), planned.GetNodeId(), true
		}
	}
	for _, loss := range preview.GetLosses() {
		fmt.Fprintln(env.Err, "  "+command.Printable(loss))
	}
	if !env.Confirmed(ctx, "Restore this backup?") {
		return errors.New("not confirmed: nothing was changed")
	}
	return nil
}
