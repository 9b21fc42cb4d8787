package stack

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/session"
	"github.com/muster/muster/cli/internal/taskrun"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

func newExecCommand(env *command.Env) *cobra.Command {
	var opts taskrun.Options
	cmd := &cobra.Command{
		Use:     "exec [OPTIONS] SERVICE [COMMAND [ARG...]]",
		Short:   "Open a shell or run a command in a running task",
		Long:    "Run a command, or else sh, in a running task of a stack's service. SERVICE.SLOT selects the task. " + session.ExitHelp,
		Example: "  muster stack exec web\n  muster stack exec --stack shop db psql -U postgres",
	}
	opts.AddExecFlags(cmd.Flags(), env)
	return inService(env, cmd, &opts, func(ctx context.Context, name, target string, c *insidepb.Command) error {
		short, _, _ := strings.Cut(target, ".")
		services, err := members(ctx, env, name, []string{short})
		if err != nil {
			return err
		}
		if len(c.GetArgs()) == 0 {
			c.Args = []string{"sh"}
		}
		return opts.Exec(ctx, env, services[0].GetSpec().GetName()+strings.TrimPrefix(target, short), c)
	})
}

func newRunCommand(env *command.Env) *cobra.Command {
	var opts taskrun.Options
	cmd := &cobra.Command{
		Use:     "run [OPTIONS] SERVICE [COMMAND [ARG...]]",
		Short:   "Run a command in a one-off task of a service",
		Long:    "Run a command, or else the service's own, in a one-off task of a deployed service. " + taskrun.Help,
		Example: "  muster stack run web ./manage.py migrate\n  muster stack run --stack shop --entrypoint sh web",
	}
	opts.AddRunFlags(cmd.Flags(), env)
	return inService(env, cmd, &opts, func(ctx context.Context, name, service string, c *insidepb.Command) error {
		services, err := members(ctx, env, name, []string{service})
		if err != nil {
			return err
		}
		return opts.Run(ctx, env, services[0].GetSpec(), c)
	})
}

// inService completes a command whose arguments are a service and a command line. The stack is a flag, because a third
// kind of argument would be ambiguous.
func inService(
	env *command.Env, cmd *cobra.Command, opts *taskrun.Options, run func(ctx context.Context, name, service string, c *insidepb.Command) error,
) *cobra.Command {
	var name string
	addStackFlag(cmd, &name)
	cmd.Args = command.MinArgs(1)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, err := opts.Command(env, cmd, args[1:])
		if err == nil && name == "" {
			name, err = projectName(cmd.Context(), env, "--stack")
		}
		if err != nil {
			return err
		}
		return run(cmd.Context(), name, args[0], c)
	}
	return cmd
}
