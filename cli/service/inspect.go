package service

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
)

func newInspectCommand(env *command.Env) *cobra.Command {
	return inspector(env).Command(env, &cobra.Command{
		Use:   "inspect [OPTIONS] SERVICE [SERVICE...]",
		Short: "Show details of services",
		Args:  command.MinArgs(1),
	})
}

// Kind returns the service kind for "muster inspect".
func Kind(env *command.Env) noun.Kind {
	return inspector(env).Kind("service", func(v inspectResult) (string, string) {
		return v.GetId(), v.GetSpec().GetName()
	})
}

func inspector(env *command.Env) noun.Inspect[grpc.ClientConnInterface, inspectResult] {
	return noun.Inspect[grpc.ClientConnInterface, inspectResult]{
		Connect: env.Control,
		Get:     inspect,
		Shape: func(s inspectResult) any {
			shape := docker.ServiceOf(s.Service)
			shape.Pods = s.pods
			return shape
		},
		Pretty: func(w io.Writer, s inspectResult, now time.Time) {
			text.Pretty(w, s.Service, now)
			text.Pods(w, s.pods)
		},
	}
}

// inspectResult is a service and, if its tasks have several containers, their states.
type inspectResult struct {
	*clusterpb.Service
	pods []docker.Pod
}

func inspect(ctx context.Context, conn grpc.ClientConnInterface, name string) (inspectResult, error) {
	svc, err := getService(ctx, controlpb.NewServiceServiceClient(conn), name, 0)
	if err != nil || !pod.Several(svc.GetSpec().GetTask()) {
		return inspectResult{Service: svc}, err
	}
	tasks, err := client.ListTasks(ctx, controlpb.NewTaskServiceClient(conn), &controlpb.ListTasksRequest{ServiceIds: []string{svc.GetId()}})
	if err != nil {
		return inspectResult{}, fmt.Errorf("list tasks: %w", err)
	}
	return inspectResult{svc, docker.PodsOf(tasks)}, nil
}
