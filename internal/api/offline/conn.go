package offline

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/muster/muster/proto/call"
)

// Conn is a connection for one command. If the manager is offline, reads return the manager's own copy of the state,
// or [ErrSinceStart]. From then on, writes to the cluster fail with [Err] even if a leader returns, because they
// may be based on stale reads. A read that sets [FailFast] itself gets no stale response.
type Conn struct {
	grpc.ClientConnInterface

	// Warn receives a warning for the user before the first stale read. It may be nil.
	Warn func(string)

	stale atomic.Bool
}

// Invoke implements [grpc.ClientConnInterface].
func (c *Conn) Invoke(ctx context.Context, method string, request, reply any, opts ...grpc.CallOption) error {
	invoke := func(ctx context.Context) error {
		return c.ClientConnInterface.Invoke(ctx, method, request, reply, opts...)
	}
	md, _ := metadata.FromOutgoingContext(ctx)
	switch rule, _ := call.Lookup(method); {
	case rule.Leader && rule.Write && c.stale.Load():
		return Err()
	case !rule.Stale || len(md.Get(failFastKey)) > 0:
		return invoke(ctx)
	}
	err := invoke(FailFast(ctx))
	if !Is(err) {
		return err
	}
	warned := c.stale.Swap(true)
	if !warned && c.Warn != nil {
		c.Warn("this manager cannot reach a leader: the cluster's objects may be missing or out of date, and cannot be changed")
	}
	if call.SubjectOf(err) == subjectSinceStart {
		return err
	}
	return invoke(call.AcceptStale(ctx))
}
