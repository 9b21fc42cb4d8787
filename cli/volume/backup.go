package volume

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/volumedata"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/volume/policy"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func newBackupCommand(env *command.Env) *cobra.Command {
	r, output := &controlpb.BackupVolumeRequest{}, "-"
	cmd := &cobra.Command{
		Use:   "backup [OPTIONS] VOLUME",
		Short: "Back up a volume to a tar archive",
		Long:  "Back up the contents of a volume to a tar archive, with owners, modes, extended attributes and links. Use --snapshot for a volume that is in use. For scheduled backups, see \"muster volume backups\".",
		Args:  command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Name = args[0]
			return command.WriteArchive(env, output, func(w io.Writer) error { return backup(cmd.Context(), env, r, w) })
		},
	}
	fs := cmd.Flags()
	flags.Var(fs, "output", "o", "file to write (default standard output)", flags.Name, flags.Into(&output))
	flags.Var(fs, "node", "", "node to read from, if several nodes have a volume with this name", flags.Name, flags.Into(&r.Node))
	flags.On(fs, &r.Live, "live", "", "back up while the volume is in use; files that change during the backup may be inconsistent")
	flags.On(fs, &r.Snapshot, "snapshot", "", "read from a temporary snapshot, so that the volume can stay in use")
	flags.Var(fs, "from-snapshot", "", "read from this existing snapshot", flags.Name, flags.Into(&r.FromSnapshot))
	return cmd
}

func backup(ctx context.Context, env *command.Env, r *controlpb.BackupVolumeRequest, w io.Writer) error {
	if err := policy.ValidateExport(volumedata.ExportRequest(r)); err != nil {
		return err
	}
	if r.GetFromSnapshot() != "" { // an older daemon would ignore the field
		v, err := findSnapshot(ctx, env, r.GetName(), r.GetNode(), r.GetFromSnapshot())
		if err != nil {
			return err
		}
		r.Node = v.GetNodeId()
	}
	return volumedata.Backup(ctx, env, r, w)
}
