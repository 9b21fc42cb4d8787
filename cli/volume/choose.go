package volume

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/undo"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/volume/writer"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/volume"
)

func newChooseCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "choose [OPTIONS] VOLUME [VOLUME...]",
		Short: "Select the copy of a volume that tasks use, or start empty",
		Long: "Select the copy of a volume that tasks use, when several nodes have one or its node is gone. Tasks on another copy are restarted on the selected one. " +
			"No data is deleted: the other copies stay on their disks, marked as superseded, and can be selected later.",
		Args: command.MinArgs(1),
	}
	r := &controlpb.ChooseVolumeCopyRequest{}
	flags.Var(cmd.Flags(), "node", "", "use the copy on this node", flags.Name, flags.Into(&r.Node))
	flags.On(cmd.Flags(), &r.Empty, "empty", "", "use none of the copies: the next task starts with an empty volume")
	flags.On(cmd.Flags(), &r.HostOff, "host-off", "", hostOffUsage)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if r.GetEmpty() == (r.GetNode() != "") {
			return command.Misusef("specify either --node or --empty")
		}
		volumes, err := command.Client(env, controlpb.NewVolumeServiceClient)()
		if err != nil {
			return err
		}
		defer undo.ForChoice(cmd.Context(), env, args...).Print(cmd.Context())
		for _, name := range args {
			r.Name = name
			if err := choose(cmd.Context(), env, volumes, r); err != nil {
				return err
			}
		}
		return nil
	}
	return cmd
}

func choose(ctx context.Context, env *command.Env, volumes controlpb.VolumeServiceClient, r *controlpb.ChooseVolumeCopyRequest) error {
	list := listCopies(ctx, env, r.GetName(), true)
	list.show(env)
	resp, err := volumes.ChooseVolumeCopy(ctx, r)
	if err != nil {
		return err
	}
	if r.GetEmpty() {
		list.warnOfNewer(env, controlpb.ListedCopy_KIND_UNSPECIFIED)
	}
	for _, c := range resp.GetVolume().GetVolume().GetCopies() {
		env.Warn(fmt.Sprintf("the copy on node %s is superseded; it is not deleted", command.Printable(c.GetHostname())))
	}
	for _, h := range resp.GetVolume().GetHolders() {
		if h.GetDown() && volume.Superseded(resp.GetVolume().GetVolume(), h.GetNodeId()) {
			env.Warn(writer.UnreachableWarning(r.GetName(), command.Printable(h.GetHostname())))
		}
	}
	fmt.Fprintln(env.Out, r.GetName())
	return nil
}
