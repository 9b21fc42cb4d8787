package node

import (
	"context"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/file"
)

// inventoryTimeout bounds asking the managers: a user waits, or a task, which is
// tried again.
const inventoryTimeout = 5 * time.Second

// ImageUsers asks the managers why an image of this node has to stay. In no
// cluster nothing needs it. Unavailable means that no manager could say.
func ImageUsers(ctx context.Context, n *Node, r *dispatchpb.FindImageUsersRequest) (users *dispatchpb.FindImageUsersResponse, err error) {
	m := n.member.Load()
	if m == nil {
		return nil, nil //nolint:nilnil // the zero message says that nothing needs it
	}
	err = askInventory(ctx, m, inventoryTimeout, func(ctx context.Context, c dispatchpb.InventoryServiceClient) (err error) {
		users, err = c.FindImageUsers(ctx, r)
		return err
	})
	return users, err
}

// FetchFile asks the managers for what is in a secret or config that a task of
// this node has. Unavailable means that none could answer yet.
func FetchFile(ctx context.Context, n *Node, r *dispatchpb.FetchFileRequest) (got *dispatchpb.FetchFileResponse, err error) {
	m := n.member.Load()
	if m == nil {
		return nil, fmt.Errorf("this node is in no cluster yet: %w", errdefs.ErrUnavailable)
	}
	limit := inventoryTimeout
	if r.GetTaskId() != "" {
		limit += 2 * file.DriverTimeout // one manager gets half of the time
	}
	err = askInventory(ctx, m, limit, func(ctx context.Context, c dispatchpb.InventoryServiceClient) (err error) {
		got, err = c.FetchFile(ctx, r)
		return err
	})
	return got, err
}

func askInventory(ctx context.Context, m *member, limit time.Duration, call func(context.Context, dispatchpb.InventoryServiceClient) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("no answer within %s: %w", limit, errdefs.ErrUnavailable))
	defer cancel()
	return m.ask(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
		return call(ctx, dispatchpb.NewInventoryServiceClient(conn))
	})
}
