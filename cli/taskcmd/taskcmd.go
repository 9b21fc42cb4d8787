// Package taskcmd has the commands of "muster task". What lists of tasks share with
// other nouns is in cli/task.
package taskcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/task"
	"github.com/muster/muster/cli/why"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	whypb "github.com/muster/muster/proto/why/v1"
)

// NewCommand returns "muster task".
func NewCommand(env *command.Env) *cobra.Command {
	return command.Group("task", "Look at single tasks",
		newInspectCommand(env),
		NewWaitCommand(env),
		why.NewCommand(env, whypb.Kind_KIND_TASK),
	)
}

const namesHelp = "A TASK is an id, the beginning of one, or SERVICE.SLOT for the newest task of that slot."

// find reads a task by what namesHelp allows.
func find(ctx context.Context, conn grpc.ClientConnInterface, name string) (*clusterpb.Task, error) {
	client := controlpb.NewTaskServiceClient(conn)
	r, err := client.GetTask(ctx, &controlpb.GetTaskRequest{Task: name})
	dot := strings.LastIndexByte(name, '.')
	if !errdefs.IsNotFound(err) || dot <= 0 {
		return r.GetTask(), err
	}
	svc, err := controlpb.NewServiceServiceClient(conn).GetService(ctx, &controlpb.GetServiceRequest{Service: name[:dot]})
	if err != nil {
		return nil, err
	}
	tasks, err := command.Tasks(ctx, client, &controlpb.ListTasksRequest{ServiceIds: []string{svc.GetService().GetId()}})
	if err != nil {
		return nil, err
	}
	names, err := task.Resolve(ctx, controlpb.NewNodeServiceClient(conn))
	if err != nil {
		return nil, err
	}
	if tasks = pod.Named(slices.Values(tasks), name, names.Node); len(tasks) == 0 {
		return nil, fmt.Errorf("no task %q: %w", name, errdefs.ErrNotFound)
	}
	return slices.MinFunc(tasks, lifecycle.NewestFirst), nil
}
