package noun

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
)

// Remove defines the remove command for objects that are removed with a client C.
type Remove[C any] struct {
	// Connect returns the client.
	Connect func() (C, error)
	// Remove removes the named object and returns the lines to print as confirmation.
	Remove func(ctx context.Context, client C, name string) ([]string, error)
}

// Command finishes setting up cmd, which must already have its names, help text, arguments and any
// flags of its own.
func (r Remove[C]) Command(env *command.Env, cmd *cobra.Command) *cobra.Command {
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		client, err := r.Connect()
		if err != nil {
			return err
		}
		return ForEach(args, func(name string) error {
			lines, err := r.Remove(cmd.Context(), client, name)
			if err != nil {
				return err
			}
			for _, line := range lines {
				fmt.Fprintln(env.Out, line)
			}
			return nil
		})
	}
	return cmd
}
