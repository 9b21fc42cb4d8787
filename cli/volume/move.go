package volume

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/convert/human"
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
	resp, err := volumes.MoveVolumes(ctx, r)
	if err != nil || detach {
		return err
	}
	return awaitMove(ctx, env, r.GetNames()[0], resp.GetMoveId(), quiet)
}

// awaitMove waits for a move or a failover, given one of its volumes.
func awaitMove(ctx context.Context, env *command.Env, member, moveID string, quiet bool) error {
	volumes, err := command.Client(env, controlpb.NewVolumeServiceClient)()
	if err != nil {
		return err
	}
	shown := ""
	err = watch(ctx, volumes, member, func(v *controlpb.VolumeView) (bool, error) {
		switch m := v.GetVolume().GetMove(); {
		case m.GetId() != moveID:
			return true, fmt.Errorf("volume %s was moved again or removed in the meantime", name(v))
		case m.GetPhase() == volume.Failed:
			return true, fmt.Errorf("volume %s was not moved to node %s: %s", name(v), v.GetMoveTarget(), m.GetErr())
		case v.GetMoveStalled() && m.GetPhase() == volume.Switching:
			return true, fmt.Errorf("node %s is down or cannot take over volume %s: the move continues when the node is ready, and is rolled back if the node is removed", v.GetMoveTarget(), name(v))
		case v.GetMoveStalled() && m.GetPhase() == volume.Cleaning:
			env.Warn(fmt.Sprintf("node %s is down and will remove its old copy when it reconnects", v.GetMoveSource()))
			return true, nil
		}
		if line := human.VolumeMove(v); line != shown && !quiet {
			shown = line
			fmt.Fprintln(env.Err, command.Printable(line))
		}
		return !volume.Moving(v.GetVolume().GetMove()), nil
	})
	if ctx.Err() != nil {
		env.Warn(fmt.Sprintf(`the move continues in the background: cancel it with "muster volume move --cancel %s"`, member))
	}
	return err
}
