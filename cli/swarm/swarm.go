package swarm

import (
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/backup"
	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/upgrade"
)

// New returns the swarm command.
func New(env *command.Env) *cobra.Command {
	return command.Group("swarm", "Create, join and leave a cluster",
		backup.New(env),
		newCACommand(env),
		newHealthCommand(env),
		newInitCommand(env),
		newJoinCommand(env),
		newJoinTokenCommand(env),
		newLeaderCommand(env),
		newLeaveCommand(env),
		newMoveCommand(env),
		newRecoverCommand(env),
		newRestoreCommand(env),
		newUnlockCommand(env),
		newUnlockKeyCommand(env),
		newUpdateCommand(env),
		upgrade.New(env),
	)
}
