package client

import (
	"context"

	"google.golang.org/grpc"

	controlpb "github.com/muster/muster/proto/control/v1"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// Client is a connection to a cluster. It is safe for concurrent use. If Client has no method for a gRPC service,
// pass the Client to the generated constructor of that service.
type Client struct {
	*grpc.ClientConn
}

// Connect connects to the cluster that cfg selects, and checks that a daemon responds. ctx limits only
// this call. The caller must close the client.
func Connect(ctx context.Context, cfg Config) (*Client, error) {
	selected, err := cfg.Selected()
	if err != nil {
		return nil, err
	}
	if err := checkCredential(cfg, selected); err != nil {
		return nil, err
	}
	conn, err := DialContext(ctx, cfg, selected)
	if err != nil {
		return nil, err
	}
	return &Client{conn}, nil
}

// Services returns the API that manages services.
func (c *Client) Services() controlpb.ServiceServiceClient {
	return controlpb.NewServiceServiceClient(c)
}

// Tasks returns the API that reads and restarts tasks.
func (c *Client) Tasks() controlpb.TaskServiceClient { return controlpb.NewTaskServiceClient(c) }

// Nodes returns the API that manages nodes.
func (c *Client) Nodes() controlpb.NodeServiceClient { return controlpb.NewNodeServiceClient(c) }

// Networks returns the API that manages networks.
func (c *Client) Networks() controlpb.NetworkServiceClient {
	return controlpb.NewNetworkServiceClient(c)
}

// Volumes returns the API that manages volumes.
func (c *Client) Volumes() controlpb.VolumeServiceClient { return controlpb.NewVolumeServiceClient(c) }

// Files returns the API that manages secrets and configs.
func (c *Client) Files() controlpb.FileServiceClient { return controlpb.NewFileServiceClient(c) }

// Stacks returns the API that deploys and removes stacks.
func (c *Client) Stacks() controlpb.StackServiceClient { return controlpb.NewStackServiceClient(c) }

// Logs returns the API that streams the logs of tasks.
func (c *Client) Logs() controlpb.LogServiceClient { return controlpb.NewLogServiceClient(c) }

// Events returns the API that streams the events of the cluster.
func (c *Client) Events() eventspb.EventServiceClient { return eventspb.NewEventServiceClient(c) }

// Images returns the API that manages the images of the connected node.
func (c *Client) Images() controlpb.ImageServiceClient { return controlpb.NewImageServiceClient(c) }
