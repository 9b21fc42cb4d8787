package stack

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func newDeployCommand(env *command.Env) *cobra.Command {
	var (
		from source
		opts changeOptions
	)
	cmd := &cobra.Command{
		Use:     "deploy [OPTIONS] STACK",
		Aliases: []string{"up"},
		Short:   "Create or update a stack from compose files",
		Long: "Create or update a stack from compose files, and wait until its services have converged. " +
			"The changes are accepted atomically: all or none. " + exitHelp,
		Args: command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := opts.check(); err != nil {
				return err
			}
			if from.build && opts.plan {
				return command.Misusef("--plan makes no changes and cannot build images: omit --build")
			}
			ctx, releaseImages := context.WithCancel(cmd.Context())
			defer releaseImages()
			from.quiet = opts.Quiet
			loaded, err := from.load(ctx, env, args[0])
			if err != nil {
				return err
			}
			plan, err := from.apply(cmd.Context(), env, loaded, &controlpb.ApplyRequest{Stack: args[0], Plan: opts.plan, OnDrift: opts.onDrift})
			if err != nil {
				return err
			}
			return locateFailedStarts(opts.reportAndWait(cmd.Context(), env, args[0], plan), loaded)
		},
	}
	from.addFlags(env, cmd)
	flags.On(cmd.Flags(), &from.build, "build", "", "first build the images of the services that have a build section")
	opts.addFlags(cmd)
	return cmd
}
