package node

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// AskEndpoints calls the managers' EndpointService as this node. It returns NotFound outside a cluster, and
// Unavailable if the cluster cannot respond now.
func AskEndpoints(ctx context.Context, n *Node, do func(context.Context, dispatchpb.EndpointServiceClient) error) error {
	ctx, cancel := context.WithTimeout(ctx, inventoryTimeout)
	defer cancel()
	m, err := n.settledMember(ctx)
	if err != nil {
		return err
	}
	err = m.callManager(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
		return do(ctx, dispatchpb.NewEndpointServiceClient(conn))
	})
	switch {
	case errdefs.IsNotImplemented(err):
		return errdefs.ErrFailedPrecondition.WithMessage("the managers are too old to connect standalone containers to their networks: upgrade them")
	case err != nil && (ctx.Err() != nil || errdefs.IsDeadlineExceeded(err) || errdefs.IsUnavailable(err)):
		return errdefs.ErrUnavailable.WithMessage("the cluster has no leader that this node can reach: try again when a majority of the managers are up")
	}
	return err
}

// settledMember returns the member (the node's cluster components). If no member is running, it first waits for a start
// or a change of role to finish.
func (n *Node) settledMember(ctx context.Context) (*member, error) {
	if m := n.member.Load(); m != nil {
		return m, nil
	}
	select {
	case <-n.resumed:
	case <-ctx.Done():
	}
	end, err := n.begin(ctx)
	if err == nil {
		defer end()
		err = ctx.Err()
	}
	if err != nil {
		return nil, errdefs.ErrUnavailable.WithMessage("this node is starting or changing its membership: try again")
	}
	if err := n.halted.err(); err != nil {
		return nil, errdefs.ErrUnavailable.WithMessage(fmt.Sprint("this node is not participating in the cluster: ", err))
	}
	if m := n.member.Load(); m != nil {
		return m, nil
	}
	return nil, errdefs.ErrNotFound.WithMessage("this node is in no cluster")
}
