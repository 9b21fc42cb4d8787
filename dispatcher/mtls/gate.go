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

// Standing tells what a node is in its cluster by now, which has the last word:
// a certificate says what it was when that was issued. kind is what the node
// calls as, the result what it may call as: one kind, and call.Reader if it was
// granted that. The error, PermissionDenied, is why it is no node of the cluster.
type Standing func(nodeID string, kind call.Callers) (call.Callers, error)

// Gate finds out who makes a call, and lets it through if the method's own rule
// allows that caller (package call). Nobody may call a method without a rule.
// What is asked for has to be whole (call.CheckRequired), and text that can be
// stored and shown (package text).
// Handlers learn who calls from [call.From].
type Gate struct {
	// Peer returns who is at the other end of the connection; [PeerPrincipal]
	// when nil.
	Peer func(ctx context.Context) (call.Principal, error)
	// Standing tells what nodes are by now; nil where nobody knows.
	Standing Standing
	// StandingFor takes the place of Standing for some methods, by their full names.
	StandingFor map[string]Standing
	// Users knows the users. Where it is nil, only a manager can bring in a call of one.
	Users Users
	// Auditor sees every call, also those that are refused; nil where none comes in from outside.
	Auditor Auditor
	// Version is the daemon's. If it is set, an authenticated call of a method that does not exist
	// fails with [call.ErrUnknownMethod].
	Version string
}

// Auditor keeps a record of calls. Its methods must call serve once and return its error.
// [call.From] tells who calls, as far as the gate found out before it refused the call.
// [call.IsForwarded] is true only of calls that came in at another manager.
type Auditor interface {
	Unary(ctx context.Context, method string, request any, serve func() error) error
	Stream(in grpc.ServerStream, method string, serve func(grpc.ServerStream) error) error
}

// unaudited keeps no record.
type unaudited struct{}

func (unaudited) Unary(_ context.Context, _ string, _ any, serve func() error) error { return serve() }

func (unaudited) Stream(in grpc.ServerStream, _ string, serve func(grpc.ServerStream) error) error {
	return serve(in)
}

// ServerOptions make a server ask the gate before every call.
func (g Gate) ServerOptions() []grpc.ServerOption {
	if g.Auditor == nil {
		g.Auditor = unaudited{}
	}
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(g.enterUnary, g.authorizeUnary),
		grpc.ChainStreamInterceptor(g.enterStream, g.authorizeStream),
	}
}

func (g Gate) enterUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (resp any, err error) {
	ctx, refusal := g.enter(ctx, info.FullMethod, time.Now())
	err = g.Auditor.Unary(ctx, info.FullMethod, req, func() (err error) {
		if refusal != nil {
			return refusal
		}
		asked := ctx
		if m, ok := req.(proto.Message); ok {
			if err := checkRequest(m); err != nil {
				return err
			}
			asked = call.NewContent(ctx, m)
		}
		resp, err = handler(asked, req)
		return err
	})
	return resp, err
}

func (g Gate) enterStream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	ctx, refusal := g.enter(ss.Context(), info.FullMethod, time.Now())
	return g.Auditor.Stream(enteredStream{ss, ctx, !info.IsClientStream}, info.FullMethod, func(in grpc.ServerStream) error {
		if refusal != nil {
			return refusal
		}
		return handler(srv, in)
	})
}

// enter returns the context of a call, and why it may not be made. The context of one
// that is refused is good only for the auditor.
func (g Gate) enter(ctx context.Context, method string, now time.Time) (context.Context, error) {
	peer, err := g.peer(ctx)
	if err != nil {
		return call.NewContext(call.Strip(ctx), peer), err
	}
	if standing, ok := g.StandingFor[method]; ok {
		g.Standing = standing
	}
	certified := peer.Kind
	peer, may, err := g.standing(peer, now)
	if err != nil {
		peer.Kind = certified
		return call.NewContext(call.Strip(ctx), peer), err
	}
	rule, known := call.Lookup(method)
	if !known && g.Version != "" && peer.Kind != call.Anonymous && call.Describe(method) == nil {
		return call.NewContext(call.Strip(ctx), peer), call.ErrUnknownMethod(ctx, method, g.Version)
	}
	// A manager hands on only what the leader or a certain node answers. Only
	// there, and only a manager, is believed about who calls: for all other
	// calls the certificate says it.
	if certified == call.Manager && (rule.Leader || rule.Target) && call.IsForwarded(ctx) {
		entered, err := g.enterForwarded(ctx, peer, method, rule, now)
		if err != nil {
			return ctx, err
		}
		return entered, nil
	}
	return call.NewContext(call.Strip(ctx), peer), permit(rule, method, peer, may)
}

// enterForwarded is enter for a call that a manager hands on.
func (g Gate) enterForwarded(ctx context.Context, by call.Principal, method string, rule call.Rule, now time.Time) (context.Context, error) {
	if by.Kind != call.Manager { // it is not believed any more, but neither is the call its own
		return nil, fmt.Errorf("node %s is no longer a manager: ask another one: %w", by.NodeID, errdefs.ErrUnavailable)
	}
	caller, err := call.Forwarded(ctx)
	if err != nil {
		return nil, fmt.Errorf("handed on by %s: %w", by, err)
	}
	if caller.Kind != call.Anonymous && caller.ClusterID != by.ClusterID {
		return nil, errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf(
			"%s, handed on by %s, belongs to another cluster (%s, this is %s)", caller, by, caller.ClusterID, by.ClusterID))
	}
	caller, may, err := g.standing(caller, now)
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

// standing returns the caller as what it is by now and all that it may call as, and
// refuses a node that is no longer one.
func (g Gate) standing(p call.Principal, now time.Time) (call.Principal, call.Callers, error) {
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

// permit refuses a caller that may not call a method.
func permit(rule call.Rule, method string, p call.Principal, may call.Callers) error {
	if p.Kind == call.Person && rule.Permission != "" {
		return nil // whether the user has it is up to Gate.Users
	}
	if rule.Callers&may == 0 {
		return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("%s is for %s, not for %s", method, rule.Callers, p))
	}
	return nil
}

// enteredStream is a stream whose handler learns who calls.
type enteredStream struct {
	grpc.ServerStream
	ctx context.Context //nolint:containedctx // this is how gRPC lets a stream's context be replaced
	// asks: what the client sends is a request, which is refused or not. What
	// nodes say in long streams is for those who read it to clean.
	asks bool
}

// RecvMsg implements grpc.ServerStream.
func (s enteredStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	if asked, ok := m.(proto.Message); ok && s.asks {
		return checkRequest(asked)
	}
	return nil
}

// checkRequest refuses a request that lacks what it needs, or holds what cannot
// be stored and shown.
func checkRequest(m proto.Message) error {
	if err := text.Check(m); err != nil {
		return err
	}
	return call.CheckRequired(m)
}

// Context implements grpc.ServerStream.
func (s enteredStream) Context() context.Context { return s.ctx }
