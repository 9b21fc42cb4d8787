package image

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/permit"
	"github.com/muster/muster/cli/internal/prunefilter"
	"github.com/muster/muster/client"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/proto/access"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func newPruneCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "prune [OPTIONS]",
		Short: "Remove unused images from this node",
		Long:  "Remove the untagged images on this node that no container or service uses.",
		Args:  command.NoArgs,
	}
	var all, force bool
	flags.On(cmd.Flags(), &all, "all", "a", "also remove unused images that have a tag")
	flags.On(cmd.Flags(), &force, "force", "f", "do not prompt for confirmation")
	selection := prunefilter.Flag(env, cmd, "label", "label!", "until")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if _, err := filter.Prune(selection, env.Now()); err != nil {
			return err
		}
		node, err := env.Images()
		if err != nil {
			return err
		}
		if !force {
			if err := permit.CheckWithoutLeader(cmd.Context(), env, access.WriteImage); err != nil {
				return err
			}
		}
		question := "Remove the untagged images that no container or service uses?"
		if all {
			question = "Remove all images that no container or service uses?"
		}
		if !force && !env.Confirmed(cmd.Context(), question) {
			return errors.New("no image was removed")
		}
		selection["dangling"] = []string{strconv.FormatBool(!all)}
		heading := "Deleted Images:\n"
		reclaimed, err := client.PruneImages(cmd.Context(), node, selection, env.Now(), func(r *controlpb.RemoveImageResponse) {
			for _, line := range removalLines(r) {
				fmt.Fprintf(env.Out, "%s%s\n", heading, line)
				heading = ""
			}
		})
		if err == nil {
			fmt.Fprintln(env.Out, "Total reclaimed space:", human.Size(reclaimed))
		}
		return err
	}
	return cmd
}
