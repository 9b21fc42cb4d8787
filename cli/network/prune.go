package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/local"
	"github.com/muster/muster/cli/internal/permit"
	"github.com/muster/muster/cli/internal/prunefilter"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/api/offline"
)

func newPruneCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "prune [OPTIONS]",
		Short: "Remove all unused networks",
		Args:  command.NoArgs,
	}
	var force bool
	flags.On(cmd.Flags(), &force, "force", "f", "do not prompt for confirmation")
	selection := prunefilter.Flag(env, cmd, "label", "label!", "until")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		fits, err := filter.Prune(selection, env.Now())
		if err != nil {
			return err
		}
		return runPrune(cmd.Context(), env, fits, force)
	}
	return cmd
}

func runPrune(ctx context.Context, env *command.Env, fits func(map[string]string, time.Time) bool, force bool) error {
	networks, err := local.Client(env, catalog.NewNetworks)()
	if err != nil {
		return err
	}
	all, err := list(ctx, networks)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(v catalog.Network) bool {
		return !filter.UnusedNetwork(v.NetworkView) || !fits(v.GetNetwork().GetSpec().GetLabels(), v.GetNetwork().GetCreatedAt().AsTime())
	})
	if len(all) == 0 {
		return nil
	}
	if err := permit.Check(ctx, env, permit.RemoveNetwork, ""); err != nil {
		return err
	}
	slices.SortFunc(all, func(a, b catalog.Network) int { return cmp.Compare(a.Name(), b.Name()) })
	var names []string
	for _, v := range all {
		names = append(names, v.Name())
	}
	if !force && !env.Agreed(ctx, "No service uses these networks:", names, "Remove them?") {
		return errors.New("no network was removed")
	}
	fmt.Fprintln(env.Out, "Deleted Networks:")
	return noun.ForEach(all, func(v catalog.Network) error {
		err := networks.Remove(ctx, v.ID())
		if filter.LostRace(err) || offline.Is(err) {
			return nil
		}
		if err == nil {
			fmt.Fprintln(env.Out, v.Name())
		}
		return err
	})
}
