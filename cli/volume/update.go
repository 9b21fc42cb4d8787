package volume

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/volumewatch"
	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/volume"
)

func newUpdateCommand(env *command.Env) *cobra.Command {
	r := &controlpb.UpdateVolumeRequest{}
	var detach bool
	cmd := &cobra.Command{
		Use:   "update [OPTIONS] VOLUME",
		Short: "Update a volume's availability, labels, backups and standby",
		Long: "Update a volume's availability, labels, backups and standby. New tasks cannot use a paused volume. " +
			"Draining also stops the tasks that use the volume, and waits for them to stop; they start again when the volume is active.\n\n" +
			`The backup, standby, failover and pause options set labels and restart no task. The value "default" removes such a setting.`,
		Args: command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if proto.Size(r) == 0 {
				return command.Misusef("nothing to change: use --availability, --backup, --standby, --label-add or --label-rm")
			}
			r.Name = args[0]
			return runUpdate(cmd.Context(), env, r, detach)
		},
	}
	fs := cmd.Flags()
	availabilityFlag(cmd, &r.Availability)
	wordFlag(cmd, "scope", "keep all tasks that use the volume on its node", &r.Scope, clusterpb.VolumePolicy_SCOPE_SINGLE)
	protectionFlags(cmd, &r.AddLabels, &r.RemoveLabels)
	flags.Repeatable(flags.Var(fs, "label-add", "", "add or replace a volume label", flags.Label, put(&r.AddLabels)))
	flags.Repeatable(flags.Var(fs, "label-rm", "", "remove a volume label by its key; muster.admin-only releases the volume of an admin-only service", flags.Name, flags.Append(&r.RemoveLabels)))
	flags.On(fs, &detach, "detach", "d", "do not wait for the tasks of a drained volume to stop")
	return cmd
}

func runUpdate(ctx context.Context, env *command.Env, r *controlpb.UpdateVolumeRequest, detach bool) error {
	volumes, err := command.Client(env, controlpb.NewVolumeServiceClient)()
	if err != nil {
		return err
	}
	updated, err := volumes.UpdateVolume(ctx, r)
	if err != nil {
		return err
	}
	if err := checkApplied(env, updated.GetVolume(), r.GetAddLabels()); err != nil {
		return err
	}
	for _, warning := range updated.GetWarnings() {
		env.Warn(command.Printable(warning))
	}
	fmt.Fprintln(env.Out, r.GetName())
	if detach || r.GetAvailability() != volume.Drain {
		return nil
	}
	return volumewatch.Until(ctx, volumes, r.GetName(), func(v *controlpb.VolumeView) (bool, error) {
		if volume.Availability(v.GetVolume()) != volume.Drain {
			return true, fmt.Errorf("the drain of volume %s was cancelled", name(v))
		}
		return v.GetTasks() == 0, nil
	})
}
