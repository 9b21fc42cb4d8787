package mtls

import (
	"context"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/proto/call"
)

// Users authenticates and authorizes a [call.Person] for a gate. A user's certificate proves only
// the possession of a key.
type Users interface {
	// Authenticate returns p with the user and the cluster that its credential belongs to. It returns
	// an error if the credential is not valid.
	Authenticate(ctx context.Context, p call.Principal) (call.Principal, error)
	// Unary and Stream serve a call if the user's roles allow it.
	Unary(ctx context.Context, rule call.Rule, request any, handler grpc.UnaryHandler) (any, error)
	Stream(in grpc.ServerStream, rule call.Rule, handler func(grpc.ServerStream) error) error
}

// authenticate identifies a user, unless a manager already identified the user before forwarding the call.
func (g Gate) authenticate(ctx context.Context, p call.Principal) (call.Principal, error) {
	switch {
	case p.Kind != call.Person || p.User != "":
		return p, nil
	case g.Users == nil:
		return p, errdefs.ErrPermissionDenied.WithMessage("this server does not accept calls from users")
	}
	return g.Users.Authenticate(ctx, p)
}

// authorizes reports whether g.Users must authorize an admitted call. A forwarded call is exempt, because either the
// forwarding manager has authorized it or a second Gate on the leader will authorize it.
func (g Gate) authorizes(ctx context.Context) bool {
	return g.Users != nil && call.From(ctx).Kind == call.Person && !call.IsForwarded(ctx)
}

func (g Gate) authorizeUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if !g.authorizes(ctx) {
		return handler(ctx, req)
	}
	rule, _ := call.Lookup(info.FullMethod)
	return g.Users.Unary(ctx, rule, req, handler)
}

func (g Gate) authorizeStream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if !g.authorizes(ss.Context()) {
		return handler(srv, ss)
	}
	rule, _ := call.Lookup(info.FullMethod)
	return g.Users.Stream(ss, rule, func(checked grpc.ServerStream) error { return handler(srv, checked) })
}
