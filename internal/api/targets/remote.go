package targets

import (
	"context"

	"google.golang.org/grpc"

	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// Remote implements Locator and Cluster with calls to another process. It accepts stale state, because standalone
// containers must be usable without a quorum.
type Remote struct{ Conn grpc.ClientConnInterface }

// LocateContainer implements Locator.
func (r Remote) LocateContainer(ctx context.Context, request *containerspb.LocateContainerRequest) (*containerspb.LocateContainerResponse, error) {
	return containerspb.NewContainerServiceClient(r.Conn).LocateContainer(ctx, request)
}

// Service implements Cluster.
func (r Remote) Service(ctx context.Context, name string) (*clusterpb.Service, error) {
	found, err := controlpb.NewServiceServiceClient(r.Conn).GetService(call.AcceptStale(ctx), &controlpb.GetServiceRequest{Service: name})
	return found.GetService(), err
}

// Task implements Cluster.
func (r Remote) Task(ctx context.Context, name string) (*clusterpb.Task, error) {
	found, err := controlpb.NewTaskServiceClient(r.Conn).GetTask(call.AcceptStale(ctx), &controlpb.GetTaskRequest{Task: name})
	return found.GetTask(), err
}
