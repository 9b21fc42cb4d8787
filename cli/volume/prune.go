package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/local"
	"github.com/muster/muster/cli/internal/permit"
	"github.com/muster/muster/cli/internal/prunefilter"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/volume/held"
	"github.com/muster/muster/internal/volume/restrict"
)

func newPruneCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "prune [OPTIONS]",
		Short: "Remove unused volumes",
		Long:  "Remove the anonymous volumes that no service or container uses, including their data. With --all, also remove such named volumes.",
		Args:  command.NoArgs,
	}
	var all, force bool
	flags.On(cmd.Flags(), &all, "all", "a", "remove unused named volumes")
	flags.On(cmd.Flags(), &force, "force", "f", "do not prompt for confirmation")
	selection := prunefilter.Flag(env, cmd, "label", "label!")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if !all {
			env.Warn("named volumes are kept: use --all to remove the unused ones")
		}
		return runPrune(cmd.Context(), env, selection, all, force)
	}
	return cmd
}

func runPrune(ctx context.Context, env *command.Env, f filter.Values, all, force bool) error {
	fits, err := filter.Prune(f, env.Now())
	if err != nil {
		return err
	}
	volumes, err := local.Client(env, catalog.NewVolumes)()
	if err != nil {
		return err
	}
	unused, err := list(ctx, volumes)
	if err != nil {
		return err
	}
	unused = slices.DeleteFunc(unused, func(v catalog.Volume) bool {
		return !v.Unused() || !all && !v.Anonymous() || !fits(labels(v), v.GetVolume().GetCreatedAt().AsTime())
	})
	if len(unused) == 0 {
		return nil
	}
	if err := permit.Check(ctx, env, permit.RemoveVolume, ""); err != nil {
		return err
	}
	var names []string
	isRestricted := make(map[string]bool)
	for _, v := range unused {
		names = append(names, v.Name())
		isRestricted[v.Name()] = len(v.GetRestrictedBy()) > 0 || restrict.IsAdminOnly(v.GetVolume().GetSpec().GetLabels())
	}
	if !force && !env.Agreed(ctx, "No service mounts these volumes:", names, "Remove them and their data?") {
		return errors.New("no volume was removed")
	}
	fmt.Fprintln(env.Out, "Deleted Volumes:")
	return noun.ForEach(names, func(name string) error {
		err := remove(ctx, env, volumes, name, false)
		isSpared := isRestricted[name] && errdefs.IsPermissionDenied(err)
		if held.IsRefusal(err) || isSpared {
			env.Warn(fmt.Sprintf("skipped volume %s: %s", name, command.Text(err)))
		}
		if filter.LostRace(err) || isSpared {
			return nil
		}
		if err == nil {
			fmt.Fprintln(env.Out, name)
		}
		return err
	})
}
