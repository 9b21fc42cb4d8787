// Package system implements the cluster-wide commands: events, disk usage, and pruning of unused
// objects.
package system

import (
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
)

// New returns "muster system".
func New(env *command.Env) *cobra.Command {
	return command.Group("system", "Inspect and clean up the cluster",
		NewEventsCommand(env), NewInfoCommand(env), newDiskUsageCommand(env), newPruneCommand(env), newDialStdioCommand(env),
		newUpdateKeyCommand(env),
	)
}
