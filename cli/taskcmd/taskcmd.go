// Package taskcmd implements the "muster task" commands. The task list code that other commands
// share is in cli/task.
package taskcmd

import (
	"context"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/why"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

// NewCommand returns "muster task".
func NewCommand(env *command.Env) *cobra.Command {
	return command.Group("task", "Inspect individual tasks",
		newInspectCommand(env),
		NewWaitCommand(env),
		why.NewCommand(env, whypb.Kind_KIND_TASK),
	)
}

const namesHelp = "TASK is an ID, an ID prefix, or SERVICE.SLOT for the newest task of that slot."

// find reads a task by any name that namesHelp allows.
func find(ctx context.Context, conn grpc.ClientConnInterface, name string) (*clusterpb.Task, error) {
	r, err := controlpb.NewTaskServiceClient(conn).GetTask(ctx, &controlpb.GetTaskRequest{Task: name})
	return r.GetTask(), err
}
