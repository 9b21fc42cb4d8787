package taskcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/cli/task"
	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/convert/human"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	systempb "github.com/muster/muster/proto/system/v1"
)

func newInspectCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "inspect [OPTIONS] TASK [TASK...]",
		Short: "Show details of tasks",
		Long:  "Show details of tasks. " + namesHelp,
		Args:  command.MinArgs(1),
	}
	return inspector(env, cmd.Flags()).Command(env, cmd)
}

// Kind returns the task kind for "muster inspect", and adds --size to fs.
func Kind(env *command.Env, fs *pflag.FlagSet) noun.Kind {
	return inspector(env, fs).Kind("task", func(t inspectResult) (string, string) { return t.GetId(), t.shape.Name })
}

func inspector(env *command.Env, fs *pflag.FlagSet) noun.Inspect[grpc.ClientConnInterface, inspectResult] {
	var size bool
	flags.On(fs, &size, "size", "s", "show the size of the writable layers of the task's containers, as SizeRw")
	return noun.Inspect[grpc.ClientConnInterface, inspectResult]{
		Connect: env.Control,
		Get: func(ctx context.Context, conn grpc.ClientConnInterface, name string) (inspectResult, error) {
			t, err := inspect(ctx, conn, name)
			if err == nil && size && t.GetNodeId() != "" {
				t.shape.SizeRw, err = writableSize(ctx, env, t.Task)
			}
			return t, err
		},
		Shape:  func(t inspectResult) any { return t.shape },
		Pretty: pretty,
	}
}

// inspectResult is a task with its references resolved.
type inspectResult struct {
	*clusterpb.Task
	shape docker.Task
	node  string
}

func inspect(ctx context.Context, conn grpc.ClientConnInterface, name string) (inspectResult, error) {
	t, err := find(ctx, conn, name)
	if err != nil {
		return inspectResult{}, err
	}
	names, err := task.Resolve(ctx, controlpb.NewNodeServiceClient(conn))
	if err != nil {
		return inspectResult{}, err
	}
	views, err := client.ListNetworks(ctx, controlpb.NewNetworkServiceClient(conn))
	if err != nil {
		return inspectResult{}, fmt.Errorf("list networks: %w", err)
	}
	networks := make(map[string]*clusterpb.Network)
	for _, v := range views {
		networks[v.GetNetwork().GetId()] = v.GetNetwork()
	}
	return inspectResult{t, docker.TaskOf(t, networks), names.Node(t.GetNodeId())}, nil
}

// writableSize queries a task's node for the size of its containers' writable layers.
func writableSize(ctx context.Context, env *command.Env, t *clusterpb.Task) (*int64, error) {
	items, err := command.Items(ctx, env, &systempb.ListItemsRequest{Kinds: []systempb.Kind{systempb.Kind_KIND_CONTAINER}, NodeId: t.GetNodeId()})
	var size int64
	for _, i := range items {
		if pod.TaskID(i.GetId()) == t.GetId() {
			size += i.GetSizeBytes()
		}
	}
	return &size, err
}

func pretty(w io.Writer, t inspectResult, now time.Time) {
	line := render.Fields(w)
	line("ID", t.GetId())
	line("Name", t.shape.Name)
	line("Node", t.node)
	line("Image", pod.Image(t.GetSpec(), t.GetImages()))
	line("Created", human.Ago(t.GetCreatedAt(), now))
	line("Replaces", t.GetPredecessor())
	line("Desired state", lifecycle.Name(docker.DesiredState(t.Task)))
	line(" Reason", t.GetDesiredReason())
	line("Current state", human.TaskState(t.Task, now))
	line(" Message", t.GetStatus().GetMessage())
	line(" Error", t.GetStatus().GetErr())
	line("Containers", docker.PodOf(t.Task).Summary())
	if size := t.shape.SizeRw; size != nil {
		line("Written", human.Size(*size))
	}
	for _, a := range t.shape.NetworksAttachments {
		for _, address := range a.Addresses {
			line("Address", address.String()+" in "+cmp.Or(a.Network.Spec.Name, a.Network.ID))
		}
	}
}
