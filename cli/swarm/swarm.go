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
		onFirstHost(env, newInitCommand(env)),
		onFirstHost(env, newJoinCommand(env)),
		newJoinTokenCommand(env),
		newLeaderCommand(env),
		onFirstHost(env, newLeaveCommand(env)),
		onFirstHost(env, newMoveCommand(env)),
		onFirstHost(env, newRecoverCommand(env)),
		onFirstHost(env, newRestoreCommand(env)),
		onFirstHost(env, newUnlockCommand(env)),
		newUnlockKeyCommand(env),
		newUpdateCommand(env),
		upgrade.New(env),
	)
}
