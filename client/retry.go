package client

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/api/offline"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/call"
)

const (
	// retryLimit limits how long a command waits for a leader. An election takes about a second; an
	// outage longer than this limit needs an operator.
	retryLimit = 30 * time.Second
	// retryNoticeDelay is how long a command waits before it prints a notice.
	retryNoticeDelay = 2 * time.Second
)

// assignRequestIDs assigns a request ID to every write that the leader handles, so that a retry after a
// lost response is applied only once.
func assignRequestIDs() grpc.UnaryClientInterceptor {
	return func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		if rule, _ := call.Lookup(method); rule.Leader && rule.Write {
			ctx = call.WithRequestID(ctx, requestID(ctx))
		}
		return invoke(ctx, method, req, reply, cc, opts...)
	}
}

// retryUnavailable retries calls to the leader while no manager can serve them, for example during
// a leader change. It writes a waiting notice to w.
func retryUnavailable(w io.Writer) grpc.UnaryClientInterceptor {
	return func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		attempt := func() error { return invoke(ctx, method, req, reply, cc, opts...) }
		switch rule, _ := call.Lookup(method); {
		case !rule.Leader:
			return attempt()
		case !rule.Write:
			return AwaitLeader(ctx, w, attempt)
		}
		var write outcome
		return write.explain(ctx, AwaitLeader(ctx, w, func() error { return write.recordAttempt(attempt()) }))
	}
}

// AwaitLeader retries the given function while it returns Unavailable, for up to 30 s, and writes a waiting notice
// to w, which may be nil. The connection does this automatically for the unary calls that the leader serves.
func AwaitLeader(ctx context.Context, w io.Writer, attempt func() error) error {
	// The backoff is short because the receiving manager also waits for a leader.
	delays := wait.Jittered(100*time.Millisecond, 500*time.Millisecond).WithFactor(1.2)
	start, notified := time.Now(), false
	for {
		err := attempt()
		waited := time.Since(start)
		if !errdefs.IsUnavailable(err) || offline.Is(err) {
			return err
		}
		if waited >= retryLimit {
			return fmt.Errorf("no manager was available within %s: %w", retryLimit, err)
		}
		if !notified && w != nil && waited >= retryNoticeDelay {
			notified = true
			fmt.Fprintf(w, "muster: waiting up to %s for a leader (%s)\n", retryLimit, errtext.Line(err))
		}
		if !wait.Sleep(ctx, delays.Next()) {
			return ctx.Err()
		}
	}
}
