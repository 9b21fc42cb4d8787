package forward

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/proto/call"
)

// Direct wraps in.Conn, so that each call is forwarded on behalf of the given caller. The connection bypasses the
// node's audit log, so it serves only unary reads that are not audited. It serves no calls once ctx is done.
//
// Deprecated: use in.Conn with [call.Forward].
func (in *Inside) Direct(ctx context.Context, caller call.Principal) grpc.ClientConnInterface {
	return directConn{conn: in.Conn, caller: caller, expired: ctx.Err}
}

type directConn struct {
	conn    *grpc.ClientConn
	caller  call.Principal
	expired func() error
}

// Invoke implements grpc.ClientConnInterface.
func (d directConn) Invoke(ctx context.Context, method string, request, reply any, opts ...grpc.CallOption) error {
	// Reject calls on behalf of a user. Only the daemon's socket can switch to a user's permissions, so a direct call
	// would run with the caller's own permissions.
	if rule, _ := call.Lookup(method); rule.Write || rule.Audited || call.ActsAsPerson(ctx) {
		return errNotDirect(method)
	}
	if err := d.expired(); err != nil {
		return err
	}
	ctx, err := call.Forward(call.NewContext(ctx, d.caller))
	if err != nil {
		return err
	}
	return rpcerror.FromWire(d.conn.Invoke(ctx, method, request, reply, opts...))
}

// NewStream implements grpc.ClientConnInterface.
func (directConn) NewStream(_ context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errNotDirect(method)
}

func errNotDirect(method string) error {
	return fmt.Errorf("this call of %s must use the daemon's socket: %w", method, errdefs.ErrNotImplemented)
}
