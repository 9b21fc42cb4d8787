// Package notify implements the commands that manage the receivers of notifications.
package notify

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/internal/finding/receiver"
	controlpb "github.com/muster/muster/proto/control/v1"
)

type receiverClient = controlpb.ReceiverServiceClient

func connect(env *command.Env) func() (receiverClient, error) {
	return command.Client(env, controlpb.NewReceiverServiceClient)
}

// New returns the notify command.
func New(env *command.Env) *cobra.Command {
	return command.Group("notify", "Send findings and deploys by mail, to a chat or to a webhook",
		newAddCommand(env), newListCommand(env), newRemoveCommand(env), newTestCommand(env))
}

func newRemoveCommand(env *command.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "rm NAME [NAME...]",
		Aliases: []string{"remove"},
		Short:   "Remove receivers and their undelivered notifications",
		Args:    command.MinArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return forEach(env, args, func(c receiverClient, name string) error {
				_, err := c.RemoveReceiver(cmd.Context(), &controlpb.RemoveReceiverRequest{Name: name})
				return err
			})
		},
	}
}

func newTestCommand(env *command.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "test NAME [NAME...]",
		Short: "Send a test message from the leader to receivers",
		Args:  command.MinArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return forEach(env, args, func(c receiverClient, name string) error {
				_, err := c.TestReceiver(cmd.Context(), &controlpb.TestReceiverRequest{Name: name})
				return err
			})
		},
	}
}

// forEach prints each name for which do succeeds. It validates the names first, which keeps a misplaced URL out of the
// audit log.
func forEach(env *command.Env, args []string, do func(c receiverClient, name string) error) error {
	if err := noun.ForEach(args, receiver.ValidateName); err != nil {
		return err
	}
	c, err := connect(env)()
	if err != nil {
		return err
	}
	return noun.ForEach(args, func(name string) error {
		if err := do(c, name); err != nil {
			return err
		}
		fmt.Fprintln(env.Out, name)
		return nil
	})
}
