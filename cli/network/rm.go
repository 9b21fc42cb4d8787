package network

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/local"
	"github.com/muster/muster/cli/internal/permit"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/proto/network"
)

func newRemoveCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "rm [OPTIONS] NETWORK [NETWORK...]",
		Aliases: []string{"remove"},
		Short:   "Remove networks that no service uses",
		Args:    command.MinArgs(1),
	}
	var force bool
	flags.On(cmd.Flags(), &force, "force", "f", "do not fail if the network does not exist")
	return noun.Remove[catalog.Networks]{
		Connect: local.Client(env, catalog.NewNetworks),
		Remove: func(ctx context.Context, networks catalog.Networks, name string) ([]string, error) {
			n, err := networks.Get(ctx, name)
			if err != nil && !errdefs.IsNotFound(err) && !errdefs.IsPermissionDenied(err) {
				return nil, err
			}
			if err == nil && n.ID() == network.Ingress {
				if err := permit.Check(ctx, env, permit.ManageCluster, ""); err != nil {
					return nil, fmt.Errorf("network %s is the ingress network: %w", name, err)
				}
				fmt.Fprintf(env.Err, "Network %s is the ingress network. Ports cannot be published until you create a new one:\n"+
					"  muster network create --ingress %[1]s\n", command.Printable(name))
				if !env.Confirmed(ctx, "Remove it?") {
					return nil, fmt.Errorf("network %s was not removed", name)
				}
			}
			err = networks.Remove(ctx, name)
			if force && errdefs.IsNotFound(err) {
				return nil, nil
			}
			return []string{name}, err
		},
	}.Command(env, cmd)
}
