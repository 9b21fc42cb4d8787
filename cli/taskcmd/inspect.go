package taskcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/cli/task"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/docker"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

func newInspectCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "inspect [OPTIONS] TASK [TASK...]",
		Short: "Show details of tasks",
		Long:  "Show details of tasks. " + namesHelp,
		Args:  command.MinArgs(1),
	}
	return inspector(env).Command(env, cmd)
}

func inspector(env *command.Env) noun.Inspect[grpc.ClientConnInterface, inspected] {
	return noun.Inspect[grpc.ClientConnInterface, inspected]{
		Connect: env.Control,
		Get:     inspect,
		Shape:   func(t inspected) any { return t.shape },
		Pretty:  pretty,
	}
}

// inspected is a task, and what it refers to.
type inspected struct {
	*clusterpb.Task
	shape docker.Task
	node  string
}

func inspect(ctx context.Context, conn grpc.ClientConnInterface, name string) (inspected, error) {
	t, err := find(ctx, conn, name)
	if err != nil {
		return inspected{}, err
	}
	names, err := task.Resolve(ctx, controlpb.NewNodeServiceClient(conn))
	if err != nil {
		return inspected{}, err
	}
	views, err := command.Networks(ctx, controlpb.NewNetworkServiceClient(conn))
	if err != nil {
		return inspected{}, fmt.Errorf("list networks: %w", err)
	}
	networks := make(map[string]*clusterpb.Network)
	for _, v := range views {
		networks[v.GetNetwork().GetId()] = v.GetNetwork()
	}
	return inspected{t, docker.TaskOf(t, networks), names.Node(t.GetNodeId())}, nil
}

func pretty(w io.Writer, t inspected, now time.Time) {
	line := func(key, value string) {
		if value != "" {
			fmt.Fprintf(w, "%-20s%s\n", key+":", command.Printable(value))
		}
	}
	line("ID", t.GetId())
	line("Name", t.shape.Name)
	line("Node", t.node)
	line("Image", pod.Image(t.GetSpec(), t.GetImages()))
	line("Created", render.Ago(t.GetCreatedAt(), now))
	line("Replaces", t.GetPredecessor())
	line("Desired state", lifecycle.Name(t.GetDesired()))
	line(" Reason", t.GetDesiredReason())
	line("Current state", task.CurrentState(t.Task, now))
	line(" Message", t.GetStatus().GetMessage())
	line(" Error", t.GetStatus().GetErr())
	line("Containers", docker.PodOf(t.Task).Summary())
	for _, a := range t.shape.NetworksAttachments {
		for _, address := range a.Addresses {
			line("Address", address.String()+" in "+cmp.Or(a.Network.Spec.Name, a.Network.ID))
		}
	}
}
