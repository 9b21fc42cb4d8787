package volume

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/undo"
	"github.com/muster/muster/cli/internal/volumewatch"
	"github.com/muster/muster/convert/flags"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/volume"
)

func newMoveCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "move [OPTIONS] VOLUME [VOLUME...]",
		Short: "Move volumes and their tasks to another node",
		Long: "Move volumes to another node. Their tasks keep running while most of the data is copied, stop for the final sync, and start on the new node. " +
			"The move continues if this command is interrupted. If the move fails, the volumes and tasks stay on the original node. " +
			"After a move to the node of a volume's standby, the original node keeps the standby.",
		Args: command.MinArgs(1),
	}
	r := &controlpb.MoveVolumesRequest{}
	var cancel, detach, quiet bool
	fs := cmd.Flags()
	flags.Var(fs, "to", "", "destination node", flags.Name, flags.Into(&r.Node))
	flags.Default(flags.Var(fs, "max-downtime", "", "abort the move if tasks have been stopped for this long", flags.AtLeast(time.Second), flags.Into(&r.MaxDowntime)), volume.DefaultMaxDowntime.String())
	flags.On(fs, &cancel, "cancel", "", "cancel the move that includes a volume")
	flags.On(fs, &detach, "detach", "d", "do not wait for the move")
	flags.On(fs, &r.DiscardSnapshots, "discard-snapshots", "", "move volumes that have snapshots, which are deleted when the move completes")
	flags.On(fs, &quiet, "quiet", "q", "suppress progress output")
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		switch {
		case cancel && (r.GetNode() != "" || r.GetMaxDowntime() != nil || len(names) > 1):
			return command.Misusef("--cancel takes one volume of the move, and cannot be used with --to or --max-downtime")
		case !cancel && r.GetNode() == "":
			return command.Misusef("specify the destination node with --to")
		}
		volumes, err := command.Client(env, controlpb.NewVolumeServiceClient)()
		if err != nil {
			return err
		}
		if r.Names = names; cancel {
			_, err = volumes.CancelVolumeMove(cmd.Context(), &controlpb.CancelVolumeMoveRequest{Name: names[0]})
		} else {
			err = move(cmd.Context(), env, volumes, r, detach, quiet)
		}
		if err == nil {
			fmt.Fprintln(env.Out, strings.Join(names, "\n"))
		}
		return err
	}
	return cmd
}

func move(ctx context.Context, env *command.Env, volumes controlpb.VolumeServiceClient, r *controlpb.MoveVolumesRequest, detach, quiet bool) error {
	if !r.GetDiscardSnapshots() {
		if err := undo.ConfirmMove(ctx, env, r.GetNames()...); err != nil {
			return err
		}
	}
	resp, err := volumes.MoveVolumes(ctx, r)
	if err != nil || detach {
		return err
	}
	return volumewatch.AwaitMove(ctx, env, r.GetNames()[0], resp.GetMoveId(), quiet)
}
