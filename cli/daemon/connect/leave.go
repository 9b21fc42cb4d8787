package connect

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	memberpb "github.com/muster/muster/proto/member/v1"
)

const (
	// drainTimeout bounds how long a leaving node waits for its tasks to be
	// running elsewhere.
	drainTimeout = 2 * time.Minute
	// forgetTimeout bounds telling the managers good-bye.
	forgetTimeout = 10 * time.Second
)

// Leave has the cluster forget this node. Whether it may is asked first, by
// Drain: a node that has to stay keeps its tasks and the lead, which resign hands over.
// With force the tasks are not waited for.
func (c Connector) Leave(ctx context.Context, managers func() []string, resign func(context.Context) error, force bool) error {
	if force {
		return errors.Join(resign(ctx), c.Forget(ctx, managers))
	}
	if err := c.drain(ctx, managers); err != nil {
		return err
	}
	if err := resign(ctx); err != nil {
		return fmt.Errorf("%w; %s", err, staysDrained)
	}
	if err := c.Forget(ctx, managers); err != nil {
		return fmt.Errorf("%w; %s", err, staysDrained)
	}
	return nil
}

// staysDrained is what has become of a node that was drained and has not left.
const staysDrained = "this node stays drained until \"muster node update --availability active\""

// Forget has the cluster forget the node that the credentials are of. The cluster
// took it for a node of its own a moment ago: that it is none now is what an
// earlier call achieved, whose answer was lost.
func (c Connector) Forget(ctx context.Context, managers func() []string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, forgetTimeout, fmt.Errorf("no manager took note of the leave within %s: %w", forgetTimeout, errdefs.ErrUnavailable))
	defer cancel()
	err := c.AskAny(ctx, managers, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := memberpb.NewMemberServiceClient(conn).Leave(ctx, &memberpb.LeaveRequest{})
		return err
	})
	if errdefs.IsPermissionDenied(err) && c.Credentials().Check(time.Now()) == nil {
		return nil
	}
	return err
}

// drain waits until none of this node's tasks runs any more.
func (c Connector) drain(ctx context.Context, managers func() []string) error {
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	drained := false
	for {
		var left uint32
		err := c.AskAny(ctx, managers, func(ctx context.Context, conn *grpc.ClientConn) error {
			resp, err := memberpb.NewMemberServiceClient(conn).Drain(ctx, &memberpb.DrainRequest{})
			left = resp.GetTasks()
			return err
		})
		switch {
		case err != nil && drained:
			return fmt.Errorf("move this node's tasks: %w; %s", err, staysDrained)
		case err != nil:
			return fmt.Errorf("move this node's tasks: %w", err)
		case left == 0:
			return nil
		}
		if drained = true; !pause(ctx) {
			return fmt.Errorf("%d tasks still run here after %s, since no other node may run them (\"muster service ps\" says why); %s: %w",
				left, drainTimeout, staysDrained, errdefs.ErrUnavailable)
		}
	}
}
