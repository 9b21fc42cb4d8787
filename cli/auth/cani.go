package auth

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/text"
	accesspb "github.com/muster/muster/proto/access/v1"
)

func newCanICommand(env *command.Env) *cobra.Command {
	request := &accesspb.CheckAccessRequest{}
	cmd := &cobra.Command{
		Use:   "can-i [OPTIONS] VERB KIND[/NAME]",
		Short: "Check whether an action is allowed",
		Long: `Check whether an action is allowed: print yes, or no and exit with status 1.

Without a name, check whether the action is allowed on any object of the kind.
"muster role inspect --pretty admin" lists all kinds with their verbs.`,
		Example: `  muster auth can-i deploy stack/shop
  muster auth can-i --as alice exec service/web`,
		Args: command.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			kind, name, named := strings.Cut(args[1], "/")
			if named && name == "" {
				return command.Misusef("object %s: a name must follow the slash", text.Quote(args[1]))
			}
			request.Verb, request.Kind, request.Name = args[0], kind, name
			return canI(cmd.Context(), env, request)
		},
	}
	cmd.Flags().StringVar(&request.User, "as", "", "check the permissions of this `user` instead (admins only)")
	return cmd
}

func canI(ctx context.Context, env *command.Env, request *accesspb.CheckAccessRequest) error {
	users, err := command.Client(env, accesspb.NewUserServiceClient)()
	if err != nil {
		return err
	}
	r, err := users.CheckAccess(ctx, request)
	if err != nil {
		return err
	}
	if !r.GetAllowed() {
		fmt.Fprintln(env.Out, "no")
		return errors.New(r.GetReason())
	}
	fmt.Fprintln(env.Out, "yes")
	return nil
}
