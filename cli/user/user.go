// Package user implements the commands that manage access: user, role and token.
package user

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/proto/access"
	accesspb "github.com/muster/muster/proto/access/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

type userClient = accesspb.UserServiceClient

func connect(env *command.Env) func() (userClient, error) {
	return command.Client(env, accesspb.NewUserServiceClient)
}

// New returns the user command.
func New(env *command.Env) *cobra.Command {
	return command.Group("user", "Manage users",
		newCertCommand(env),
		newCreateCommand(env),
		newSwitchCommand(env, "disable", "Disable users and reject their credentials until re-enabled", true),
		newSwitchCommand(env, "enable", "Re-enable disabled users and their credentials", false),
		newInspectCommand(env),
		newListCommand(env),
		newRemoveCommand(env),
		newTrustCommand(env),
	)
}

func newCreateCommand(env *command.Env) *cobra.Command {
	request := &accesspb.CreateUserRequest{}
	cmd := &cobra.Command{
		Use:   "create [OPTIONS] USER",
		Short: "Create a user",
		Long:  "Create a user. Give it a credential with \"muster token create\" or \"muster user cert\".\n\n" + roleHelp,
		Args:  command.ExactArgs(1),
		RunE: forEach(env, func(ctx context.Context, users userClient, name string) error {
			request.Name = name
			response, err := users.CreateUser(ctx, request)
			for _, warning := range response.GetWarnings() {
				env.Warn(warning)
			}
			return err
		}),
	}
	kind := flags.Kind[*clusterpb.Grant]{Name: "role", Parse: access.ParseGrant}
	flags.Repeatable(flags.Var(cmd.Flags(), "role", "", "grant a role, such as viewer or deployer,stack=shop", kind, flags.Append(&request.Grants)))
	return cmd
}

func newSwitchCommand(env *command.Env, verb, short string, disabled bool) *cobra.Command {
	return &cobra.Command{
		Use:   verb + " USER [USER...]",
		Short: short,
		Args:  command.MinArgs(1),
		RunE: forEach(env, func(ctx context.Context, users userClient, name string) error {
			_, err := users.UpdateUser(ctx, &accesspb.UpdateUserRequest{Name: name, Disabled: &disabled})
			return err
		}),
	}
}

func newRemoveCommand(env *command.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "rm USER [USER...]",
		Aliases: []string{"remove"},
		Short:   "Remove users and revoke their credentials",
		Args:    command.MinArgs(1),
		RunE: forEach(env, func(ctx context.Context, users userClient, name string) error {
			_, err := users.RemoveUser(ctx, &accesspb.RemoveUserRequest{Name: name})
			return err
		}),
	}
}

// forEach returns a command function that calls the do function for each argument. It prints each
// argument for which the call succeeded.
func forEach(env *command.Env, do func(ctx context.Context, users userClient, name string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		users, err := connect(env)()
		if err != nil {
			return err
		}
		return noun.ForEach(args, func(name string) error {
			if err := do(cmd.Context(), users, name); err != nil {
				return err
			}
			fmt.Fprintln(env.Out, name)
			return nil
		})
	}
}
