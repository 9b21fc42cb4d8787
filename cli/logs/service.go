package logs

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/flags"
)

type serviceOptions struct {
	options
	noResolve bool
}

// NewServiceCommand returns "service logs".
func NewServiceCommand(env *command.Env) *cobra.Command {
	var opts serviceOptions
	cmd := &cobra.Command{
		Use:   "logs [OPTIONS] SERVICE|TASK",
		Short: "Show the output of a service or task",
		Args:  command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.target = args[0]
			return runService(cmd.Context(), env, &opts)
		},
	}
	fs := cmd.Flags()
	opts.define(env, fs)
	flags.On(fs, &opts.noResolve, "no-resolve", "", "show IDs instead of names")
	flags.On(fs, &opts.NoTaskIDs, "no-task-ids", "", "leave out task IDs")
	flags.On(fs, &opts.NoTrunc, "no-trunc", "", "do not shorten output")
	flags.On(fs, &opts.Raw, "raw", "", "show lines as they are, without a prefix")
	flags.On(fs, &opts.Details, "details", "", "show the IDs of each line's node, service and task, and what --log-opt adds")
	flags.Var(fs, "container", "c", `show only one container of each task: an init container, a sidecar or "main"`, flags.Name, flags.Into(&opts.part.Container))
	return cmd
}

func runService(ctx context.Context, env *command.Env, opts *serviceOptions) error {
	s, err := find(ctx, env, opts.target)
	if err != nil {
		return err
	}
	if err := s.checkContainer("--container", opts.part.GetContainer()); err != nil {
		return err
	}
	if !opts.noResolve {
		if err := s.resolve(ctx); err != nil {
			return err
		}
	}
	return s.show(ctx, env, &opts.options)
}
