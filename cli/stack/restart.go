package stack

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/progress"
	"github.com/muster/muster/convert/compose"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func newRestartCommand(env *command.Env) *cobra.Command {
	var wait progress.Wait
	cmd := &cobra.Command{
		Use:   "restart [OPTIONS] [STACK] [SERVICE...]",
		Short: "Replace the tasks of a stack",
		Long: "Replace the tasks of the specified services, or of all services except jobs. Each service follows its update settings. " +
			exitHelp,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			return runRestart(cmd.Context(), env, args[0], args[1:], wait)
		},
	}
	addWaitFlags(cmd.Flags(), &wait)
	return cmd
}

func runRestart(ctx context.Context, env *command.Env, name string, named []string, wait progress.Wait) error {
	request := &controlpb.RestartStackRequest{Stack: name}
	if len(named) > 0 {
		services, err := members(ctx, env, name, named)
		if err != nil {
			return err
		}
		for _, svc := range services {
			request.Services = append(request.Services, svc.GetSpec().GetName())
		}
	}
	stacks, err := connect(env)
	if err != nil {
		return err
	}
	r, err := stacks.RestartStack(ctx, request)
	if err != nil {
		return err
	}
	warn(env, compose.Warnings(r.GetWarnings(), r.GetWarningDetails(), nil))
	var restarted []progress.Target
	for _, v := range r.GetServices() {
		fmt.Fprintln(env.Out, v.GetService().GetSpec().GetName())
		restarted = append(restarted, target(v.GetService(), true))
	}
	if wait.Detach {
		return nil
	}
	return await(ctx, env, name, restarted, wait)
}
