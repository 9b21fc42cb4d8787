package node

import (
	"context"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/api/offline"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/call"
)

const (
	// offlineAfter is how long a node must be without a leader to count as offline. It is longer than a usual election.
	offlineAfter = 5 * time.Second
	// offlinePeriod is how often a waiting call checks whether the node has gone offline.
	offlinePeriod = 100 * time.Millisecond
)

// errOffline is the result of a query that the daemon skips because the node is offline.
var errOffline = errdefs.ErrUnavailable.WithMessage("this node cannot reach a leader")

// isOffline reports whether local work should stop waiting for the cluster.
func (m *member) isOffline() bool {
	if m.store != nil {
		// Raft finds a new leader before the worker has a session again.
		if leader, _ := m.store.Leader(); leader != "" {
			return false
		}
	}
	return m.worker.DisconnectedFor() >= offlineAfter
}

// whileOnline returns a context that is canceled with the cause [offline.Err] once the node is offline.
func (m *member) whileOnline(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for !m.isOffline() {
			if !wait.Sleep(ctx, offlinePeriod) {
				return
			}
		}
		cancel(offline.Err())
	}()
	return ctx, func() { cancel(nil) }
}

// failFast implements [offline.FailFast] for the calls that next forwards to the leader.
func (m *member) failFast(next grpc.StreamHandler) grpc.StreamHandler {
	return func(srv any, stream grpc.ServerStream) error {
		ctx := stream.Context()
		method, _ := grpc.Method(ctx)
		rule, _ := call.Lookup(method)
		if !rule.Stale || !offline.Requested(ctx) || call.MayBeStale(ctx) || call.From(ctx).Kind != call.Local {
			return next(srv, stream)
		}
		ctx, cancel := m.whileOnline(ctx)
		defer cancel()
		switch err := next(srv, streamWithContext{stream, ctx}); {
		case err == nil || !offline.Is(context.Cause(ctx)):
			return err
		case m.manager == nil:
			return call.ErrOnWorker(formatAddrs(m.managers()), errdefs.ErrFailedPrecondition)
		}
		select {
		case <-m.worker.Routing(): // a leader has sent this run of the daemon its state
			return offline.Err()
		default:
			return offline.ErrSinceStart()
		}
	}
}

type streamWithContext struct {
	grpc.ServerStream
	ctx context.Context //nolint:containedctx // this is how gRPC lets a stream's context be replaced
}

// Context implements [grpc.ServerStream].
func (s streamWithContext) Context() context.Context { return s.ctx }
