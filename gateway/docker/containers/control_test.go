package containers

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/prototext"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

// signaledNode is a node whose container has already reacted to a signal when KillContainer returns. No exit follows.
type signaledNode struct {
	containerspb.ContainerServiceClient
	insidepb.InsideServiceClient

	after *containerspb.Container
}

func (signaledNode) KillContainer(context.Context, *insidepb.KillContainerRequest, ...grpc.CallOption) (*insidepb.KillContainerResponse, error) {
	return &insidepb.KillContainerResponse{}, nil
}

func (n signaledNode) GetContainer(context.Context, *containerspb.GetContainerRequest, ...grpc.CallOption) (*containerspb.GetContainerResponse, error) {
	return &containerspb.GetContainerResponse{Container: n.after}, nil
}

func (signaledNode) WaitContainer(ctx context.Context, _ *containerspb.WaitContainerRequest, _ ...grpc.CallOption) (*containerspb.WaitContainerResponse, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestTerminateWaitsOnlyForTheSignaledProcess(t *testing.T) {
	for status, exited := range map[string]bool{
		`containers { state: STATE_RUNNING }`:             false,
		`containers { state: STATE_RUNNING restarts: 1 }`: true,
		`containers { restart_at {} }`:                    true,
		`containers { state: STATE_EXITED }`:              true,
	} {
		synctest.Test(t, func(t *testing.T) {
			v, node := example(t), signaledNode{after: example(t).Container}
			v.GetTask().GetSpec().Restart = &clusterpb.RestartPolicy{InPlace: true}
			if err := prototext.Unmarshal([]byte(status), node.after.GetTask().GetStatus()); err != nil {
				t.Fatal(err)
			}
			err := api{containers: node, inside: node}.terminate(t.Context(), v, "TERM", time.Minute)
			if exited && err != nil || !exited && !errdefs.IsDeadlineExceeded(err) {
				t.Errorf("%s: error %v, want an exit: %t", status, err, exited)
			}
		})
	}
}
