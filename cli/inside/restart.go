package inside

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client"
)

func newRestartCommand(env *command.Env) *cobra.Command {
	return forEachTask(env, &cobra.Command{
		Use:   "restart TASK...",
		Short: "Replace tasks by new ones",
		Long: "Replace tasks by new ones, one after the other. The old task stops once the new one has served for the service's " +
			"--update-monitor period, and stays if the new one fails. It stops first if the two cannot run side by side: " +
			"with --update-order stop-first, ports of the node, or a volume or bind mount that it writes.",
	}, func(ctx context.Context, t target) error {
		if err := t.checkWhole(); err != nil {
			return err
		}
		conn, err := env.Control()
		if err != nil {
			return err
		}
		if err = client.RestartTask(ctx, conn, t.GetTaskId(), t.GetName()); err != nil && ctx.Err() != nil {
			return &command.StatusError{Status: command.ExitInterrupted, Err: errors.New("interrupted: a restart that has begun goes on in the background")}
		}
		return err
	})
}
