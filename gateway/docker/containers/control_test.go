package containers

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	containerspb "github.com/muster/muster/proto/containers/v1"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/proto/pod"
)

// restartedNode is a node whose container has restarted in place for the third time when KillContainer returns. No exit
// follows.
type restartedNode struct {
	containerspb.ContainerServiceClient
	insidepb.InsideServiceClient
}

func (restartedNode) KillContainer(context.Context, *insidepb.KillContainerRequest, ...grpc.CallOption) (*insidepb.KillContainerResponse, error) {
	return &insidepb.KillContainerResponse{}, nil
}

func (restartedNode) WaitContainer(ctx context.Context, r *containerspb.WaitContainerRequest, _ ...grpc.CallOption) (*containerspb.WaitContainerResponse, error) {
	if r.Restarts == nil || r.GetRestarts() >= 3 {
		<-ctx.Done()
	}
	return &containerspb.WaitContainerResponse{}, ctx.Err()
}

func TestTerminateWaitsOnlyForTheSignaledProcess(t *testing.T) {
	for restarts, exited := range map[uint32]bool{2: true, 3: false} {
		synctest.Test(t, func(t *testing.T) {
			v := example(t)
			pod.MainStatus(v.GetTask().GetStatus()).Restarts = restarts
			err := api{containers: restartedNode{}, inside: restartedNode{}}.terminate(t.Context(), v, "TERM", time.Minute)
			if exited && err != nil || !exited && !errdefs.IsDeadlineExceeded(err) {
				t.Errorf("after %d restarts: error %v, want an exit: %t", restarts, err, exited)
			}
		})
	}
}

// TestWaitForRemoval covers a container that is removed before the wait begins, and one that has never started.
func TestWaitForRemoval(t *testing.T) {
	request := &containerspb.WaitContainerRequest{ContainerId: "c1", Removed: true}
	if got := waitResponse(request, nil, errdefs.ErrNotFound); got.Error == nil || got.Error.Message != "No such container: c1" {
		t.Errorf("a missing container has the error %v", got.Error)
	}
	if got := waitResponse(request, nil, nil); got.Error != nil || got.StatusCode != 0 {
		t.Errorf("a container that never started has status %d and the error %v", got.StatusCode, got.Error)
	}
	request.Removed = false
	if got := waitResponse(request, nil, nil); got.Error == nil {
		t.Error("a wait for the exit of a container that never started has succeeded")
	}
}
