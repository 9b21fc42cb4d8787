package volume

import (
	"context"
	"fmt"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/convert/flags"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func newRemoveCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "rm [OPTIONS] VOLUME [VOLUME...]",
		Aliases:           []string{"remove"},
		Short:             "Remove unused volumes and their data",
		Args:              command.MinArgs(1),
		ValidArgsFunction: command.Complete(env, 0, command.VolumeNames),
	}
	var force bool
	flags.On(cmd.Flags(), &force, "force", "f", "do not fail if the volume does not exist")
	return noun.Remove[controlpb.VolumeServiceClient]{
		Connect: command.Client(env, controlpb.NewVolumeServiceClient),
		Remove: func(ctx context.Context, volumes controlpb.VolumeServiceClient, name string) ([]string, error) {
			err := remove(ctx, env, volumes, name)
			if force && errdefs.IsNotFound(err) {
				return nil, nil
			}
			return []string{name}, err
		},
	}.Command(env, cmd)
}

func remove(ctx context.Context, env *command.Env, volumes controlpb.VolumeServiceClient, name string) error {
	r, err := volumes.RemoveVolume(ctx, &controlpb.RemoveVolumeRequest{Name: name})
	if err == nil && len(r.GetDown()) > 0 {
		env.Warn(fmt.Sprintf("node %s is down and will delete its copy of volume %s when it reconnects", strings.Join(r.GetDown(), ", "), name))
	}
	return err
}
