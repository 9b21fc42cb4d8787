package client_test

import (
	"context"
	"net"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/muster/muster/client"
	"github.com/muster/muster/dispatcher/rpcerror"
	controlpb "github.com/muster/muster/proto/control/v1"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// TestAPIsShareTheConnection calls each API of a Client against a fake server. The server rejects every call and
// names the method in the error.
func TestAPIsShareTheConnection(t *testing.T) {
	listener := bufconn.Listen(1 << 16)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		method, _ := grpc.MethodFromServerStream(stream)
		return rpcerror.ToWire(errdefs.ErrNotFound.WithMessage(method))
	}))
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	ctx := t.Context()
	c, err := client.Connect(ctx, client.Config{
		Host: "unix:///test.sock",
		Dial: func(ctx context.Context, _, _ string) (net.Conn, error) { return listener.DialContext(ctx) },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	for method, err := range map[string]error{
		controlpb.ServiceService_ListServices_FullMethodName: errorOf(client.ListServices(ctx, c.Services())),
		controlpb.TaskService_ListTasks_FullMethodName:       errorOf(client.ListTasks(ctx, c.Tasks(), &controlpb.ListTasksRequest{})),
		controlpb.NodeService_ListNodes_FullMethodName:       errorOf(client.ListNodes(ctx, c.Nodes())),
		controlpb.NetworkService_ListNetworks_FullMethodName: errorOf(client.ListNetworks(ctx, c.Networks())),
		controlpb.VolumeService_ListVolumes_FullMethodName:   errorOf(client.ListVolumes(ctx, c.Volumes())),
		controlpb.FileService_ListFiles_FullMethodName:       errorOf(client.ListFiles(ctx, c.Files(), 0)),
		controlpb.StackService_ListStacks_FullMethodName:     errorOf(client.ListStacks(ctx, c.Stacks())),
		controlpb.ImageService_ListImages_FullMethodName:     errorOf(client.ListImages(ctx, c.Images())),
		controlpb.LogService_SubscribeLogs_FullMethodName:    client.FollowLogs(ctx, c.Logs(), &controlpb.SubscribeLogsRequest{}, nil, nil, nil),
		eventspb.EventService_WatchEvents_FullMethodName:     client.FollowEvents(ctx, c.Events(), &eventspb.WatchEventsRequest{}, nil, nil),
	} {
		if !errdefs.IsNotFound(err) || !strings.Contains(err.Error(), method) {
			t.Errorf("error = %v, want not found from %s", err, method)
		}
	}
}

func errorOf[T any](_ T, err error) error { return err }
