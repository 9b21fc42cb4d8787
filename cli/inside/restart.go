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
		Short: "Replace tasks with new ones",
		Long: "Replace tasks with new ones, one at a time. The old task stops once the new one has served for the service's " +
			"--update-monitor period, and keeps running if the new one fails. It stops first if the two cannot run concurrently: " +
			"with an explicit --update-order stop-first, host-mode ports, or a writable volume or bind mount.",
	}, func(ctx context.Context, t target) error {
		if err := t.checkEntireTask(); err != nil {
			return err
		}
		conn, err := env.Control()
		if err != nil {
			return err
		}
		if err = client.RestartTask(ctx, conn, t.GetTaskId(), t.GetName()); err != nil && ctx.Err() != nil {
			return &command.StatusError{Status: command.ExitInterrupted, Err: errors.New("interrupted: a restart that has already started continues in the background")}
		}
		return err
	})
}
