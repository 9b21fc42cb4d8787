// Package system has the commands about the cluster as a whole: its events, what it
// keeps on disks, and the removal of what nothing needs.
package system

import (
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
)

// New returns "muster system".
func New(env *command.Env) *cobra.Command {
	return command.Group("system", "Look at the whole cluster and clean it up",
		NewEventsCommand(env), NewInfoCommand(env), newDiskUsageCommand(env), newPruneCommand(env), newDialStdioCommand(env),
	)
}
