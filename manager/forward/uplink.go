package forward

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/singleflight"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/muster/muster/proto/call"
)

// minConnLifetime is the minimum time that a connection is kept open, even if its manager reports that
// there is no leader. Without this minimum, every retry during an election would cause a new handshake.
const minConnLifetime = 3 * time.Second

// Uplink forwards calls from a worker's socket to a manager, over one connection that is opened on
// first use. The calls arrive with the worker's identity, so the managers authorize them. Every node also
// reports its tasks' events over that connection.
type Uplink struct {
	// Reach connects to a manager, or fails with Unavailable within seconds. Calls on the connection
	// return errdefs errors.
	Reach func(ctx context.Context) (*grpc.ClientConn, error)

	dials singleflight.Group

	mu       sync.Mutex
	conn     *grpc.ClientConn
	openedAt time.Time // when conn was opened
	closed   bool
}

// Handler forwards the read-only calls that the managers might permit for a worker. The handler given as "rest"
// receives all other calls, and also the reads that the managers deny. Unavailable means that the caller should retry.
func (u *Uplink) Handler(rest grpc.StreamHandler) grpc.StreamHandler {
	return func(srv any, in grpc.ServerStream) error {
		ctx := in.Context()
		method, _ := grpc.Method(ctx)
		if rule, _ := call.Lookup(method); !rule.Leader || rule.Write || rule.Callers&(call.Worker|call.Reader) == 0 {
			return rest(srv, in)
		}
		conn, err := u.await(ctx)
		if err != nil {
			return err
		}
		switch err := proxy(ctx, in, conn, method, "its manager stops"); {
		case errdefs.IsPermissionDenied(err):
			return rest(srv, in)
		case ctx.Err() == nil && (errdefs.IsUnavailable(err) || errdefs.IsCanceled(err)):
			if conn.GetState() != connectivity.Ready || u.age() >= minConnLifetime {
				u.drop(conn) // try another manager next time
			}
			return call.WithReason(errdefs.ErrUnavailable.WithMessage(err.Error()), call.ReasonOf(err))
		default:
			return err
		}
	}
}

// Call runs f on the shared connection. It closes the connection after an error that a new connection might avoid.
func (u *Uplink) Call(ctx context.Context, f func(context.Context, *grpc.ClientConn) error) error {
	conn, err := u.await(ctx)
	if err != nil {
		return err
	}
	err = f(ctx, conn)
	if err == nil || errdefs.IsResourceExhausted(err) || errdefs.IsInvalidArgument(err) || errdefs.IsCanceled(ctx.Err()) {
		return err
	}
	u.drop(conn)
	if errdefs.IsCanceled(err) { // another call has closed the connection
		return errdefs.ErrUnavailable.WithMessage(err.Error())
	}
	return err
}

// await returns the connection. Concurrent calls share one connection attempt, so the attempt is
// not canceled with the call that started it.
func (u *Uplink) await(ctx context.Context) (*grpc.ClientConn, error) {
	attempt := u.dials.DoChan("", func() (any, error) { return u.connect(context.WithoutCancel(ctx)) })
	select {
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case result := <-attempt:
		conn, _ := result.Val.(*grpc.ClientConn)
		return conn, result.Err
	}
}

// connect returns the connection, and opens it if needed.
func (u *Uplink) connect(ctx context.Context) (*grpc.ClientConn, error) {
	u.mu.Lock()
	conn := u.conn
	u.mu.Unlock()
	if conn != nil {
		return conn, nil
	}
	conn, err := u.Reach(ctx)
	if err != nil {
		return nil, err
	}
	u.mu.Lock()
	u.conn, u.openedAt = conn, time.Now()
	closed := u.closed
	u.mu.Unlock()
	if closed {
		u.drop(conn)
		return nil, fmt.Errorf("this node is stopping or leaving its cluster: %w", errdefs.ErrUnavailable)
	}
	return conn, nil
}

func (u *Uplink) age() time.Duration {
	u.mu.Lock()
	defer u.mu.Unlock()
	return time.Since(u.openedAt)
}

// drop closes conn, which may be nil or closed already.
func (u *Uplink) drop(conn *grpc.ClientConn) {
	u.mu.Lock()
	if u.conn == conn {
		u.conn = nil
	}
	u.mu.Unlock()
	if conn != nil {
		_ = conn.Close()
	}
}

// Close aborts the calls in progress and rejects later ones.
func (u *Uplink) Close() {
	u.mu.Lock()
	u.closed = true
	conn := u.conn
	u.mu.Unlock()
	u.drop(conn)
}
