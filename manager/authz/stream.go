package authz

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/raftstore/state"
)

// Stream implements [mtls.Users].
func (g Guard) Stream(in grpc.ServerStream, rule call.Rule, handler func(grpc.ServerStream) error) error {
	c, err := g.admit(in.Context(), rule)
	if err != nil {
		return err
	}
	ctx, end := context.WithCancelCause(in.Context())
	defer end(nil)
	if c.checkObjects {
		ctx = context.WithValue(ctx, callKey{}, c)
	}
	// Watch real streams only. A forwarded unary write also arrives here as a stream. Such a write may revoke the
	// caller's own credential, and watching it would then cancel the call.
	if rule.Stream {
		go func() { end(c.watch(ctx)) }()
	}
	err = handler(&stream{ServerStream: in, admittedCall: c, end: end, ctx: event.WithVisible(ctx, func(e *eventspb.Event) bool {
		return filter{c.on(c.store.State())}.canReadEvent(e)
	})})
	if ctx.Err() != nil && in.Context().Err() == nil {
		return context.Cause(ctx)
	}
	return err
}

// watch returns when ctx is done, the credential is no longer valid, or the user has lost a role since the call
// started.
func (c admittedCall) watch(ctx context.Context) error {
	credentialID := call.From(ctx).CredentialID
	changes := c.store.SubscribeTo(func(r state.Ref) bool { return r.Kind == state.KindUser && r.ID == c.user.GetName() })
	defer changes.Close()
	for ctx.Err() == nil {
		u, err := owner(c.store.State(), credentialID)
		if err != nil {
			return err
		}
		for _, g := range c.user.GetGrants() {
			if !c.checkedByLeader && !access.HasGrant(u.GetGrants(), g) {
				return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("user %s has lost the role %s", u.GetName(), access.FormatGrant(g)))
			}
		}
		select {
		case <-changes.C:
			changes.Take()
		case <-time.After(time.Until(access.Credential(u, credentialID).GetExpiresAt().AsTime())):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// stream checks the messages of a call. A rejection also cancels the call's context, because a
// handler may treat a failed receive as a client disconnect.
type stream struct {
	grpc.ServerStream
	admittedCall
	ctx context.Context //nolint:containedctx // this is how gRPC lets a stream's context be replaced
	end context.CancelCauseFunc

	mu    sync.Mutex // guards index and request
	index uint64     // the state index of the last check of request
}

// Context implements grpc.ServerStream.
func (s *stream) Context() context.Context { return s.ctx }

// RecvMsg implements grpc.ServerStream.
func (s *stream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil || !s.checkObjects {
		return err
	}
	return s.cancelOnError(s.check(m))
}

// SendMsg implements grpc.ServerStream.
func (s *stream) SendMsg(m any) error {
	if s.checkObjects {
		if err := s.cancelOnError(cmp.Or(s.check(nil), s.scope().Response(m))); err != nil {
			return err
		}
	}
	return s.ServerStream.SendMsg(m)
}

func (s *stream) scope() *Scope {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.on(s.store.State())
}

// check treats the first received message as the request. It rechecks the request whenever the
// state has changed, because an object may leave the scope during the stream.
func (s *stream) check(received any) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.request == nil {
		first, _ := received.(proto.Message)
		s.request = proto.Clone(first)
		return s.checkRequest()
	}
	st := s.store.State()
	if st.Index == s.index {
		return nil
	}
	s.index = st.Index
	return s.recheck(st)
}

// cancelOnError cancels the call if err is not nil, and returns the cause of the cancellation.
func (s *stream) cancelOnError(err error) error {
	if err != nil {
		s.end(err)
	}
	return context.Cause(s.ctx)
}
