package volume

import (
	"context"
	"fmt"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/local"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/convert/flags"
)

func newRemoveCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "rm [OPTIONS] VOLUME [VOLUME...]",
		Aliases:           []string{"remove"},
		Short:             "Remove unused volumes with their data and snapshots",
		Args:              command.MinArgs(1),
		ValidArgsFunction: command.Complete(env, 0, command.VolumeNames),
	}
	var force bool
	flags.On(cmd.Flags(), &force, "force", "f", "do not fail if the volume does not exist")
	return noun.Remove[catalog.Volumes]{
		Connect: local.Client(env, catalog.NewVolumes),
		Remove: func(ctx context.Context, volumes catalog.Volumes, name string) ([]string, error) {
			err := remove(ctx, env, volumes, name)
			if force && errdefs.IsNotFound(err) {
				return nil, nil
			}
			return []string{name}, err
		},
	}.Command(env, cmd)
}

func remove(ctx context.Context, env *command.Env, volumes catalog.Volumes, name string) error {
	before, _ := volumes.Get(ctx, name) // Remove reports the error
	down, err := volumes.Remove(ctx, name)
	if err != nil {
		return err
	}
	for _, h := range before.GetHolders() {
		if h.GetVolume().GetStandalone() && !before.Local.GetStandalone() {
			env.Warn(fmt.Sprintf("a standalone copy of volume %s stays on node %s, and a new service would use it", name, h.GetHostname()))
		}
	}
	if others := before.OtherNodes(); before.Local.GetStandalone() && len(others) > 0 {
		env.Warn(fmt.Sprintf("removed only this node's standalone copy of volume %s: the cluster's volume stays on node %s", name, strings.Join(others, ", ")))
	}
	if len(down) > 0 {
		env.Warn(fmt.Sprintf("node %s is down and will delete its copy of volume %s when it reconnects", strings.Join(down, ", "), name))
	}
	return nil
}
