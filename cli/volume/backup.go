package volume

import (
	"context"
	"io"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/chunk"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func newBackupCommand(env *command.Env) *cobra.Command {
	r, output := &controlpb.BackupVolumeRequest{}, "-"
	cmd := &cobra.Command{
		Use:               "backup [OPTIONS] VOLUME",
		Short:             "Back up a volume to a tar archive",
		Long:              "Back up the contents of a volume to a tar archive, with owners, modes, extended attributes and links. The volume must not be in use, unless --live is set.",
		Args:              command.ExactArgs(1),
		ValidArgsFunction: command.Complete(env, 1, command.VolumeNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Name = args[0]
			return command.WriteArchive(env, output, func(w io.Writer) error { return backup(cmd.Context(), env, r, w) })
		},
	}
	fs := cmd.Flags()
	flags.Var(fs, "output", "o", "file to write (default standard output)", flags.Name, flags.Into(&output))
	flags.Var(fs, "node", "", "node to read from, if several nodes have a volume with this name", flags.Name, flags.Into(&r.Node))
	flags.On(fs, &r.Live, "live", "", "back up while the volume is in use; files that change during the backup may be inconsistent")
	command.CompleteFlagFrom(env, cmd, "node", command.NodeNames)
	return cmd
}

func backup(ctx context.Context, env *command.Env, r *controlpb.BackupVolumeRequest, w io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	volumes, err := streamingClient(ctx, env, r.GetName())
	if err != nil {
		return err
	}
	stream, err := volumes.BackupVolume(ctx, r)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, chunk.Receive(stream.Recv))
	return err
}

// streamingClient returns a client once there is a leader. Streams are not retried, so it first
// makes a unary call, which waits for any election to finish.
func streamingClient(ctx context.Context, env *command.Env, name string) (controlpb.VolumeServiceClient, error) {
	volumes, err := command.Client(env, controlpb.NewVolumeServiceClient)()
	if err != nil {
		return nil, err
	}
	if _, err := volumes.GetVolume(ctx, &controlpb.GetVolumeRequest{Name: name}); err != nil && !errdefs.IsNotFound(err) {
		return nil, err
	}
	return volumes, nil
}
