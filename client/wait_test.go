package client

import (
	"context"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/client/converge"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// If the deadline were propagated, the managers would close the stream first. Their error would not distinguish the
// timeout from a failure.
func TestWaitDoesNotPropagateDeadline(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	services := &deadlineServices{}
	if _, err := Wait(ctx, services, "web", converge.Goal{}, nil); !errdefs.IsNotFound(err) {
		t.Fatalf("error = %v, want the error of the call", err)
	}
	if services.hasDeadline {
		t.Error("Wait propagated its deadline to the RPC")
	}
}

type deadlineServices struct {
	controlpb.ServiceServiceClient
	hasDeadline bool
}

func (c *deadlineServices) FollowService(ctx context.Context, _ *controlpb.FollowServiceRequest, _ ...grpc.CallOption) (grpc.ServerStreamingClient[controlpb.FollowServiceResponse], error) {
	_, c.hasDeadline = ctx.Deadline()
	return nil, errdefs.ErrNotFound
}
