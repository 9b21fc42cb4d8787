// Package volume implements the volume commands, one file for each verb.
package volume

import (
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/samplecmd"
	controlpb "github.com/muster/muster/proto/control/v1"
)

const hostOffUsage = "ignore the lease of the volume's node, because its host is powered off"

// New returns the volume command.
func New(env *command.Env) *cobra.Command {
	return command.Group("volume", "Manage volumes",
		newBackupCommand(env),
		newBackupsCommand(env),
		newChooseCommand(env),
		newCreateCommand(env),
		withStandbyHint(env, newFailoverCommand(env)),
		newInspectCommand(env),
		newListCommand(env),
		newMoveCommand(env),
		newPruneCommand(env),
		newRemoveCommand(env),
		newRestoreCommand(env),
		newSnapshotCommand(env),
		newStandbyCommand(env),
		samplecmd.NewVolumeCommand(env),
		newUnfenceCommand(env),
		newUpdateCommand(env),
	)
}

func name(v *controlpb.VolumeView) string { return v.GetVolume().GetSpec().GetName() }
