package forward

import (
	"context"
	"errors"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
)

func TestUplinkCallsShareAConnection(t *testing.T) {
	for result, want := range map[error]int{
		nil: 1, errdefs.ErrResourceExhausted: 1, errdefs.ErrInvalidArgument: 1,
		errdefs.ErrUnavailable: 2, errdefs.ErrPermissionDenied: 2, context.DeadlineExceeded: 2,
	} {
		dials := 0
		u := &Uplink{Reach: func(context.Context) (*grpc.ClientConn, error) {
			dials++
			return grpc.NewClient("passthrough:manager", grpc.WithTransportCredentials(insecure.NewCredentials()))
		}}
		for range 2 {
			if err := u.Call(t.Context(), func(context.Context, *grpc.ClientConn) error { return result }); !errors.Is(err, result) {
				t.Errorf("got %v, want %v", err, result)
			}
		}
		if u.Close(); dials != want {
			t.Errorf("two calls with the result %v used %d connections, want %d", result, dials, want)
		}
	}
}

func idleConn(context.Context) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:manager", grpc.WithTransportCredentials(insecure.NewCredentials()))
}

func TestCanceledUplinkCallDoesNotAffectOthers(t *testing.T) {
	u := &Uplink{Reach: idleConn}
	defer u.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var shared *grpc.ClientConn
	err := u.Call(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
		shared = conn
		cancel()
		return ctx.Err()
	})
	if !errors.Is(err, context.Canceled) || shared.GetState() == connectivity.Shutdown {
		t.Errorf("got %v and a connection in state %v, want a cancellation and an open connection", err, shared.GetState())
	}
}

func TestUplinkCallOnAClosedConnectionCanBeRetried(t *testing.T) {
	u := &Uplink{Reach: idleConn}
	defer u.Close()
	if err := u.Call(t.Context(), func(context.Context, *grpc.ClientConn) error { return context.Canceled }); !errdefs.IsUnavailable(err) {
		t.Errorf("got %v, want Unavailable", err)
	}
}
