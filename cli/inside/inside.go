// Package inside implements the commands that access a running task on any node: exec, attach,
// debug, cp, port-forward, top, pause, unpause, kill and restart.
package inside

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/proto/call"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

const (
	targetHelp = "TARGET is a task's ID, SERVICE.SLOT, or SERVICE for one of its tasks. Add :CONTAINER for a sidecar or an init container."
	taskHelp   = "TASK is a task's ID, SERVICE.SLOT, or a SERVICE that has one task."
)

// Commands returns the commands.
func Commands(env *command.Env) []*cobra.Command {
	return []*cobra.Command{
		newExecCommand(env), newAttachCommand(env), newDebugCommand(env), newCopyCommand(env), newForwardCommand(env),
		newTopCommand(env), newPauseCommand(env), newUnpauseCommand(env), newKillCommand(env), newRestartCommand(env),
	}
}

// resolveMode specifies how the name of a service with several tasks is resolved.
type resolveMode bool

const (
	anyTask   resolveMode = false // pick any task
	exactTask resolveMode = true  // the user must name the task
)

// target is a container and the client that reaches it.
type target struct {
	*insidepb.FindContainerResponse
	client insidepb.InsideServiceClient
}

// on returns a context that routes calls to the target's node.
func (t target) on(ctx context.Context) context.Context { return call.To(ctx, t.GetNodeId()) }

func find(ctx context.Context, env *command.Env, name string, c resolveMode) (target, error) {
	return findWith(ctx, env, &insidepb.FindContainerRequest{Target: name, Exact: c == exactTask})
}

func findWith(ctx context.Context, env *command.Env, r *insidepb.FindContainerRequest) (target, error) {
	if r.GetTarget() == "" {
		return target{}, command.Misusef("the task name is empty: use a task's ID, SERVICE.SLOT or SERVICE")
	}
	conn, err := env.Control()
	if err != nil {
		return target{}, err
	}
	found, err := insidepb.NewFinderServiceClient(conn).FindContainer(ctx, r)
	return target{found, insidepb.NewInsideServiceClient(conn)}, err
}
