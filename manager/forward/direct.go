package forward

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/proto/call"
)

// unaryMethod is a generated handler, bound to its service.
type unaryMethod func(ctx context.Context, decode func(any) error, interceptor grpc.UnaryServerInterceptor) (any, error)

// registrar registers a service with the server, and records its unary methods for direct calls.
type registrar struct{ *Inside }

// RegisterService implements grpc.ServiceRegistrar.
func (r registrar) RegisterService(desc *grpc.ServiceDesc, service any) {
	r.server.RegisterService(desc, service)
	for _, m := range desc.Methods {
		r.direct.methods["/"+desc.ServiceName+"/"+m.MethodName] = func(ctx context.Context, decode func(any) error, i grpc.UnaryServerInterceptor) (any, error) {
			return m.Handler(service, ctx, decode, i)
		}
	}
}

// Direct returns a connection that skips the transport, but not the server's gate: each call is validated and
// authorized like a forwarded call from the given caller. The connection bypasses the node's audit log, so it serves
// only unary reads that are not audited. It serves no calls once ctx is done.
func (in *Inside) Direct(ctx context.Context, caller call.Principal) grpc.ClientConnInterface {
	gate := in.direct.gate
	gate.Peer = func(context.Context) (call.Principal, error) { return caller, ctx.Err() }
	return directConn{in.direct.methods, gate}
}

type directConn struct {
	methods map[string]unaryMethod // by full name
	gate    mtls.Gate
}

// Invoke implements grpc.ClientConnInterface.
func (d directConn) Invoke(ctx context.Context, method string, request, reply any, _ ...grpc.CallOption) error {
	// Reject calls on behalf of a user. Only the daemon's socket can switch to a user's permissions, so a direct call
	// would run with the caller's own permissions.
	if rule, _ := call.Lookup(method); d.methods[method] == nil || rule.Write || rule.Audited || call.ActsAsPerson(ctx) {
		return errNotDirect(method)
	}
	response, err := d.methods[method](ctx, func(into any) error { return copyMessage(into, request) }, d.gate.Unary)
	if err != nil {
		return rpcerror.FromWire(rpcerror.ToWire(err))
	}
	return copyMessage(reply, response)
}

// NewStream implements grpc.ClientConnInterface.
func (directConn) NewStream(_ context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errNotDirect(method)
}

// copyMessage makes a deep copy, because a response shares objects with the state.
func copyMessage(to, from any) error {
	dst, isMessage := to.(proto.Message)
	src, ok := from.(proto.Message)
	if !isMessage || !ok {
		return fmt.Errorf("cannot copy %T to %T: %w", from, to, errdefs.ErrInternal)
	}
	proto.Merge(dst, src)
	return nil
}

func errNotDirect(method string) error {
	return fmt.Errorf("this call of %s must use the daemon's socket: %w", method, errdefs.ErrNotImplemented)
}
