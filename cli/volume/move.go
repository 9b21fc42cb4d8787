package volume

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/volume"
)

func newMoveCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "move [OPTIONS] VOLUME [VOLUME...]",
		Short: "Move volumes to another node, and their tasks with them",
		Long: "Move volumes to another node. Their tasks run while most of the data are copied, are stopped for the rest, and start on the new node. " +
			"A move goes on when this command is interrupted. If it fails, volumes and tasks stay where they were.",
		Args:              command.MinArgs(1),
		ValidArgsFunction: command.Complete(env, 0, command.VolumeNames),
	}
	r := &controlpb.MoveVolumesRequest{}
	var cancel, detach, quiet bool
	fs := cmd.Flags()
	flags.Var(fs, "to", "", "node to move them to", flags.Name, flags.Into(&r.Node))
	flags.Default(flags.Var(fs, "max-downtime", "", "give up when tasks have been stopped for this long", flags.AtLeast(time.Second), flags.Into(&r.MaxDowntime)), volume.DefaultMaxDowntime.String())
	flags.On(fs, &cancel, "cancel", "", "give up the move that a volume is part of")
	flags.On(fs, &detach, "detach", "d", "do not wait for the move")
	flags.On(fs, &quiet, "quiet", "q", "suppress progress output")
	command.CompleteFlagFrom(env, cmd, "to", command.NodeNames)
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		switch {
		case cancel && (r.GetNode() != "" || r.GetMaxDowntime() != nil || len(names) > 1):
			return command.Misusef("--cancel takes one volume of the move, and neither --to nor --max-downtime")
		case !cancel && r.GetNode() == "":
			return command.Misusef("name the node to move to with --to")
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
	begun, err := volumes.MoveVolumes(ctx, r)
	if err != nil || detach {
		return err
	}
	shown := ""
	err = watch(ctx, volumes, r.GetNames()[0], func(v *controlpb.VolumeView) (bool, error) {
		switch m := v.GetVolume().GetMove(); {
		case m.GetId() != begun.GetMoveId():
			return true, fmt.Errorf("volume %s has been moved again or removed meanwhile", name(v))
		case m.GetPhase() == volume.Failed:
			return true, fmt.Errorf("volume %s was not moved to node %s: %s", name(v), v.GetMoveTarget(), m.GetErr())
		case v.GetMoveStalled() && m.GetPhase() == volume.Switching:
			return true, fmt.Errorf("node %s is down, or cannot take volume %s over: the move goes on when it can, and is undone if that node is removed", v.GetMoveTarget(), name(v))
		case v.GetMoveStalled() && m.GetPhase() == volume.Cleaning:
			env.Warn(fmt.Sprintf("node %s is down, and removes its old copy when it is back", v.GetMoveSource()))
			return true, nil
		}
		if line := moveStatus(v); line != shown && !quiet {
			shown = line
			fmt.Fprintln(env.Err, command.Printable(line))
		}
		return !volume.Moving(v.GetVolume().GetMove()), nil
	})
	if ctx.Err() != nil {
		env.Warn(fmt.Sprintf(`the move goes on: "muster volume move --cancel %s" gives it up`, r.GetNames()[0]))
	}
	return err
}

// moveStatus describes the progress of a volume's last move. It returns "" if there was none.
func moveStatus(v *controlpb.VolumeView) string {
	m := v.GetVolume().GetMove()
	if m == nil {
		return ""
	}
	status := fmt.Sprintf("%s to %s: %s", v.GetMoveSource(), v.GetMoveTarget(), volume.Word(m.GetPhase()))
	if why := cmp.Or(m.GetErr(), v.GetTransfer().GetErr()); why != "" {
		return status + ": " + why
	}
	if t := v.GetTransfer(); t.GetReceivedBytes() > 0 && t.GetFinished() == 0 {
		return status + ", " + units.BytesSize(float64(t.GetReceivedBytes()))
	}
	return status
}
