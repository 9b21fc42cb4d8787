package mtls

import (
	"context"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/call"
)

// Standing returns a node's effective role in the cluster. The effective role overrides the role in the certificate,
// because the node's role may have changed since the certificate was issued. kind is the role that the caller presents.
// The result is a single role, combined with call.Reader if the node was granted read access. If the node is not a
// cluster member, Standing returns a PermissionDenied error with the reason.
type Standing func(nodeID string, kind call.Callers) (call.Callers, error)

// Gate identifies the caller and admits a call if the method's rule allows that caller (package
// call). A method without a rule cannot be called. Requests must have all required fields
// (call.CheckRequired), and their text must be safe to store and display (package text). Handlers
// get the caller from [call.From].
type Gate struct {
	// Peer returns the principal at the other end of the connection. The default is [PeerPrincipal].
	Peer func(ctx context.Context) (call.Principal, error)
	// Standing returns the effective role of a node. It is nil if roles are not available.
	Standing Standing
	// StandingFor overrides Standing for some methods, by full method name.
	StandingFor map[string]Standing
	// Users authenticates and authorizes users. If it is nil, user calls are accepted only when a
	// manager forwards them.
	Users Users
	// Auditor sees every call, including rejected ones. It is nil if there are no external calls.
	Auditor Auditor
	// Version is the daemon's version. If it is set, an authenticated call to an unknown method fails
	// with [call.ErrUnknownMethod].
	Version string
}

// Auditor records calls. Its methods must call serve once and return its error. [call.From] returns the caller. For a
// rejected call, the caller may be only partly identified. [call.IsForwarded] is true only for calls that another
// manager received first.
type Auditor interface {
	Unary(ctx context.Context, method string, request any, serve func() error) error
	Stream(in grpc.ServerStream, method string, serve func(grpc.ServerStream) error) error
}

// noopAuditor keeps no record.
type noopAuditor struct{}

func (noopAuditor) Unary(_ context.Context, _ string, _ any, serve func() error) error {
	return serve()
}

func (noopAuditor) Stream(in grpc.ServerStream, _ string, serve func(grpc.ServerStream) error) error {
	return serve(in)
}

// ServerOptions returns the options that pass every call of a server through the gate.
func (g Gate) ServerOptions() []grpc.ServerOption {
	if g.Auditor == nil {
		g.Auditor = noopAuditor{}
	}
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(g.Unary),
		grpc.ChainStreamInterceptor(g.enterStream, g.authorizeStream),
	}
}

// Unary passes one call through the gate, as a server with [Gate.ServerOptions] does. It is a
// grpc.UnaryServerInterceptor.
func (g Gate) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if g.Auditor == nil {
		g.Auditor = noopAuditor{}
	}
	return g.enterUnary(ctx, req, info, func(ctx context.Context, req any) (any, error) {
		return g.authorizeUnary(ctx, req, info, handler)
	})
}

func (g Gate) enterUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (resp any, err error) {
	ctx, rejection := g.enter(ctx, info.FullMethod, time.Now())
	err = g.Auditor.Unary(ctx, info.FullMethod, req, func() (err error) {
		if rejection != nil {
			return rejection
		}
		handlerCtx := ctx
		if m, ok := req.(proto.Message); ok {
			if err := checkRequest(m); err != nil {
				return err
			}
			handlerCtx = call.NewContent(ctx, m)
		}
		resp, err = handler(handlerCtx, req)
		return err
	})
	return resp, err
}

func (g Gate) enterStream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	ctx, rejection := g.enter(ss.Context(), info.FullMethod, time.Now())
	return g.Auditor.Stream(enteredStream{ss, ctx, !info.IsClientStream}, info.FullMethod, func(in grpc.ServerStream) error {
		if rejection != nil {
			return rejection
		}
		return handler(srv, in)
	})
}

// enter returns the context for a call, and an error if the call is rejected. The context of a
// rejected call is only for the auditor.
func (g Gate) enter(ctx context.Context, method string, now time.Time) (context.Context, error) {
	peer, err := g.peer(ctx)
	if err != nil {
		return call.NewContext(call.Strip(ctx), peer), err
	}
	if effectiveRole, ok := g.StandingFor[method]; ok {
		g.Standing = effectiveRole
	}
	certified := peer.Kind
	peer, may, err := g.effectiveRole(peer, now)
	if err != nil {
		peer.Kind = certified
		return call.NewContext(call.Strip(ctx), peer), err
	}
	rule, known := call.Lookup(method)
	if !known && g.Version != "" && peer.Kind != call.Anonymous && call.Describe(method) == nil {
		return call.NewContext(call.Strip(ctx), peer), call.ErrUnknownMethod(ctx, method, g.Version)
	}
	// A manager forwards only the calls that the leader or a specific node serves. The forwarded
	// identity is trusted only for those calls, and only from a manager. For all other calls, the
	// certificate identifies the caller.
	if certified == call.Manager && (rule.Leader || rule.Target) && call.IsForwarded(ctx) {
		entered, err := g.enterForwarded(ctx, peer, method, rule, now)
		if err != nil {
			return ctx, err
		}
		return entered, nil
	}
	return call.NewContext(call.Strip(ctx), peer), permit(rule, method, peer, may)
}

// enterForwarded is like enter, for a call that a manager forwarded.
func (g Gate) enterForwarded(ctx context.Context, by call.Principal, method string, rule call.Rule, now time.Time) (context.Context, error) {
	if by.Kind != call.Manager { // the forwarder was demoted: do not trust it, and do not treat it as the caller
		return nil, fmt.Errorf("node %s is no longer a manager: try another manager: %w", by.NodeID, errdefs.ErrUnavailable)
	}
	caller, err := call.Forwarded(ctx)
	if err != nil {
		return nil, fmt.Errorf("forwarded by %s: %w", by, err)
	}
	if caller.Kind != call.Anonymous && caller.ClusterID != by.ClusterID {
		return nil, errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf(
			"%s, forwarded by %s, belongs to another cluster (%s, this is %s)", caller, by, caller.ClusterID, by.ClusterID))
	}
	caller, may, err := g.effectiveRole(caller, now)
	if err != nil {
		return nil, err
	}
	if err := permit(rule, method, caller, may); err != nil {
		return nil, err
	}
	return call.NewContext(ctx, caller), nil
}

func (g Gate) peer(ctx context.Context) (call.Principal, error) {
	find := g.Peer
	if find == nil {
		find = PeerPrincipal
	}
	p, err := find(ctx)
	if err != nil {
		return p, err
	}
	return g.authenticate(ctx, p)
}

// effectiveRole returns the caller with its effective role, and all the roles that the caller may use for calls. It rejects
// a node that is no longer a member.
func (g Gate) effectiveRole(p call.Principal, now time.Time) (call.Principal, call.Callers, error) {
	if err := p.Check(now); err != nil {
		return p, 0, err
	}
	if p.NodeID == "" || g.Standing == nil {
		return p, p.Kind, nil
	}
	may, err := g.Standing(p.NodeID, p.Kind)
	p.Kind = may &^ call.Reader
	return p, may, err
}

// permit rejects a caller that may not call a method.
func permit(rule call.Rule, method string, p call.Principal, may call.Callers) error {
	if p.Kind == call.Person && rule.Permission != "" {
		return nil // Gate.Users checks the user's permission
	}
	if rule.Callers&may == 0 {
		err := errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("%s is for %s, not for %s", method, rule.Callers, p))
		if rule.Callers == 0 {
			return call.WithReason(err, call.ReasonUnknownMethod)
		}
		return err
	}
	return nil
}

// enteredStream is a stream whose context identifies the caller.
type enteredStream struct {
	grpc.ServerStream
	ctx context.Context //nolint:containedctx // this is how gRPC lets a stream's context be replaced
	// singleRequest is set if the client sends a single request, which is validated here. Messages that nodes
	// send in long-lived streams must be sanitized by their reader.
	singleRequest bool
}

// RecvMsg implements grpc.ServerStream.
func (s enteredStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	if req, ok := m.(proto.Message); ok && s.singleRequest {
		return checkRequest(req)
	}
	return nil
}

// checkRequest rejects a request with missing required fields, or with text that is not safe to
// store and display.
func checkRequest(m proto.Message) error {
	if err := text.Check(m); err != nil {
		return err
	}
	return call.CheckRequired(m)
}

// Context implements grpc.ServerStream.
func (s enteredStream) Context() context.Context { return s.ctx }
