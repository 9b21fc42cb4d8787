package node

import (
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/samplecmd"
	"github.com/muster/muster/cli/why"
	whypb "github.com/muster/muster/proto/why/v1"
)

// New returns the node command.
func New(env *command.Env) *cobra.Command {
	return command.Group("node", "Manage nodes",
		newAddCommand(env),
		newDemoteCommand(env),
		newDoctorCommand(env),
		newInspectCommand(env),
		newListCommand(env),
		newPromoteCommand(env),
		newTasksCommand(env),
		newRemoveCommand(env),
		samplecmd.NewNodeCommand(env),
		newUpdateCommand(env),
		why.NewCommand(env, whypb.Kind_KIND_NODE),
	)
}
