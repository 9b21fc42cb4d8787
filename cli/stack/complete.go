package stack

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client"
)

func stackNames(ctx context.Context, env *command.Env) (names []string, err error) {
	stacks, err := connect(env)
	if err != nil {
		return nil, err
	}
	all, err := client.ListStacks(ctx, stacks)
	for _, v := range all {
		names = append(names, v.GetStack().GetId())
	}
	return names, err
}

// completeMembers offers a stack, and then its services.
func completeMembers(env *command.Env) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) == 0 {
			return command.Complete(env, 1, stackNames)(cmd, args, toComplete)
		}
		return command.Complete(env, 0, func(ctx context.Context, env *command.Env) (names []string, err error) {
			services, err := members(ctx, env, args[0], nil)
			for _, svc := range services {
				names = append(names, shortName(args[0], svc))
			}
			return names, err
		})(cmd, args[1:], toComplete)
	}
}
