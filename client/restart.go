package client

import (
	"context"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/wait"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
)

// restartPoll is the polling interval for a restart.
const restartPoll = 250 * time.Millisecond

// RestartTask replaces a task and waits for the result. name identifies the task in errors. No timeout
// is needed, because managers apply the service's progress deadline to the new task.
func RestartTask(ctx context.Context, conn grpc.ClientConnInterface, taskID, name string) error {
	resp, err := controlpb.NewTaskServiceClient(conn).RestartTask(ctx, &controlpb.RestartTaskRequest{Task: taskID})
	if err != nil {
		return err
	}
	for {
		r, err := controlpb.NewServiceServiceClient(conn).GetService(ctx, &controlpb.GetServiceRequest{Service: resp.GetServiceId()})
		if err != nil {
			return err
		}
		switch status := r.GetService().GetRebalance(); {
		case status.GetRestart() != taskID:
			return checkReplaced(ctx, conn, taskID, name)
		case status.GetErr() != "":
			return fmt.Errorf("the restart of %s failed: %s", name, status.GetErr())
		case !rollout.IsRebalancing(r.GetService()):
			return nil
		}
		if !wait.Sleep(ctx, restartPoll) {
			return ctx.Err()
		}
	}
}

// checkReplaced determines the result of a restart from the old task's state. It is needed if a later restart has
// overwritten the status of this restart.
func checkReplaced(ctx context.Context, conn grpc.ClientConnInterface, taskID, name string) error {
	r, err := controlpb.NewTaskServiceClient(conn).GetTask(ctx, &controlpb.GetTaskRequest{Task: taskID})
	switch {
	case errdefs.IsNotFound(err):
		return nil
	case err == nil && lifecycle.Wanted(r.GetTask()):
		return fmt.Errorf("the restart of %s failed: the old task is still running", name)
	}
	return err
}
