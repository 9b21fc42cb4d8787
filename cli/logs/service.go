package logs

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

type serviceOptions struct {
	options
	noResolve bool
}

// NewServiceCommand returns "service logs".
func NewServiceCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "logs [OPTIONS] SERVICE|TASK",
		Short: "Show the logs of a service or task",
		Args:  command.ExactArgs(1),
	}
	return serviceCommand(env, cmd, func(ctx context.Context, args []string) (*selection, error) { return find(ctx, env, args[0]) })
}

// ServicesCommand makes cmd behave like "service logs". The function "which" returns the services to show, and must
// return at least one. cmd must already have its names and help text, and require at least one argument.
func ServicesCommand(env *command.Env, cmd *cobra.Command, which func(ctx context.Context, args []string) ([]*clusterpb.Service, error)) *cobra.Command {
	return serviceCommand(env, cmd, func(ctx context.Context, args []string) (*selection, error) {
		services, err := which(ctx, args)
		if err != nil {
			return nil, err
		}
		conn, err := env.Control()
		if err != nil {
			return nil, err
		}
		return selectServices(ctx, conn, services...)
	})
}

func serviceCommand(env *command.Env, cmd *cobra.Command, which func(ctx context.Context, args []string) (*selection, error)) *cobra.Command {
	var opts serviceOptions
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		s, err := which(cmd.Context(), args)
		if err != nil {
			return err
		}
		opts.target = args[0]
		return runService(cmd.Context(), env, s, &opts)
	}
	fs := cmd.Flags()
	opts.define(env, fs)
	flags.On(fs, &opts.noResolve, "no-resolve", "", "show IDs instead of names")
	flags.On(fs, &opts.NoTaskIDs, "no-task-ids", "", "do not include task IDs in output")
	flags.On(fs, &opts.NoTrunc, "no-trunc", "", "do not truncate output")
	flags.On(fs, &opts.Raw, "raw", "", "show raw lines, without a prefix")
	flags.On(fs, &opts.Details, "details", "", "show the IDs of each line's node, service and task, and the attributes that --log-opt adds")
	flags.Var(fs, "container", "c", `show only one container of each task: an init container, a sidecar or "main"`, flags.Name, flags.Into(&opts.part.Container))
	return cmd
}

func runService(ctx context.Context, env *command.Env, s *selection, opts *serviceOptions) error {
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
