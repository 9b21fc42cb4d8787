package node

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/muster/muster/manager/forward"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/file"
)

// managers returns the control addresses of the currently known managers.
func (m *member) managers() []string { return m.gossip.managers() }

// callManager sends a call to a manager. While none is available, for example during an election, it retries with the
// next manager until ctx is done. It uses managers other than this node if there are any, because these calls must work
// even if this node's own manager is broken.
func (m *member) callManager(ctx context.Context, call func(context.Context, *grpc.ClientConn) error) error {
	return m.connect.AskAny(ctx, m.otherManagers, call)
}

// newUplink returns the route from a worker's socket to the managers. Each new connection starts with a different
// manager, because the previous manager may be up but partitioned from the leader.
func newUplink(m *member) *forward.Uplink {
	var turn atomic.Uint64
	return &forward.Uplink{Reach: func(ctx context.Context) (*grpc.ClientConn, error) {
		addrs := m.otherManagers()
		first := (turn.Add(1) - 1) % uint64(len(addrs))
		conn, _, err := m.connect.Reach(ctx, slices.Concat(addrs[first:], addrs[:first]))
		return conn, err
	}}
}

// otherManagers returns the managers except this node, or this node if there are no others.
func (m *member) otherManagers() []string {
	own := m.settings.Advertise.String()
	others := slices.DeleteFunc(slices.Clone(m.managers()), func(a string) bool { return a == own })
	if len(others) == 0 {
		return []string{own}
	}
	return others
}

// inventoryTimeout is the timeout for a request to the managers. A user or a task waits for each such
// request. If a task's request times out, the task is retried.
const inventoryTimeout = 5 * time.Second

// ImageUsers queries the managers for the objects that still need an image on this node. Outside a cluster nothing
// needs the image. Unavailable means that no manager could respond.
func ImageUsers(ctx context.Context, n *Node, r *dispatchpb.FindImageUsersRequest) (users *dispatchpb.FindImageUsersResponse, err error) {
	m := n.member.Load()
	if m == nil {
		// A halted node returns its halt reason. Otherwise the node is in no cluster, so the image has no users.
		return nil, n.halted.err()
	}
	err = m.queryInventory(ctx, inventoryTimeout, func(ctx context.Context, c dispatchpb.InventoryServiceClient) (err error) {
		users, err = c.FindImageUsers(ctx, r)
		return err
	})
	return users, err
}

// volumeDataTimeout is short, because a standalone container must also start without a quorum.
const volumeDataTimeout = 2 * time.Second

// FindVolumeData queries the managers for the volumes whose data is on other nodes. Outside a cluster there are none.
func FindVolumeData(ctx context.Context, n *Node, names []string) (remote []*dispatchpb.RemoteVolume, err error) {
	m := n.member.Load()
	if m == nil {
		return nil, n.halted.err()
	}
	if m.isOffline() {
		return nil, errOffline
	}
	err = m.queryInventory(ctx, volumeDataTimeout, func(ctx context.Context, c dispatchpb.InventoryServiceClient) error {
		r, err := c.FindVolumeData(ctx, &dispatchpb.FindVolumeDataRequest{Names: names})
		remote = r.GetVolumes()
		return err
	})
	return remote, err
}

// FetchFile fetches the content of a secret or config that a task on this node uses. Unavailable
// means that no manager could respond yet.
func FetchFile(ctx context.Context, n *Node, r *dispatchpb.FetchFileRequest) (got *dispatchpb.FetchFileResponse, err error) {
	m := n.member.Load()
	if m == nil {
		return nil, fmt.Errorf("this node has not joined a cluster yet: %w", errdefs.ErrUnavailable)
	}
	limit := inventoryTimeout
	if r.GetTaskId() != "" {
		// Add twice the secret driver's timeout, because each manager gets only half of the remaining time.
		limit += 2 * file.DriverTimeout
	}
	err = m.queryInventory(ctx, limit, func(ctx context.Context, c dispatchpb.InventoryServiceClient) (err error) {
		got, err = c.FetchFile(ctx, r)
		return err
	})
	return got, err
}

func (m *member) queryInventory(ctx context.Context, limit time.Duration, call func(context.Context, dispatchpb.InventoryServiceClient) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("no response within %s: %w", limit, errdefs.ErrUnavailable))
	defer cancel()
	return m.callManager(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
		return call(ctx, dispatchpb.NewInventoryServiceClient(conn))
	})
}
