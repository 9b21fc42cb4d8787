package containerd

import (
	"context"
	"fmt"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/errdefs"
	"github.com/containerd/log"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"

	"github.com/muster/muster/internal/image/snapshotdir"
	"github.com/muster/muster/internal/wait"
)

// Namespace is the containerd namespace that muster uses by default.
const Namespace = "muster"

const (
	// readyTimeout is how long a call waits for containerd to restart.
	readyTimeout = 15 * time.Second
	// reconnectFirst and reconnectLast are the first and the maximum reconnect delay. A killed containerd is back
	// within a second, so gRPC's default backoff of 1 s to 120 s would account for most of the outage.
	reconnectFirst = 50 * time.Millisecond
	reconnectLast  = time.Second
)

// Connect returns a client for the containerd at address, a Unix socket. It does not wait for the
// connection; each call waits for up to 15 s. The client syncs every snapshot that it commits.
func Connect(address, namespace string) (*client.Client, error) {
	// Silence containerd's process-wide logger, because containerd's packages log the errors that they also return.
	if err := log.SetLevel("fatal"); err != nil { //nolint:forbidigo // this turns the log off
		return nil, fmt.Errorf("silence containerd's client: %w", err)
	}
	c, err := client.New(address,
		client.WithDefaultNamespace(namespace),
		client.WithDefaultRuntime(runtimeName),
		client.WithExtraDialOpts([]grpc.DialOption{
			grpc.WithConnectParams(grpc.ConnectParams{
				Backoff: backoff.Config{
					BaseDelay: reconnectFirst, Multiplier: 1.6, Jitter: 0.2, MaxDelay: reconnectLast,
				},
				MinConnectTimeout: 5 * time.Second,
			}),
			grpc.WithChainUnaryInterceptor(awaitUnary, snapshotdir.SyncBeforeCommit),
			grpc.WithChainStreamInterceptor(awaitStream),
		}))
	if err != nil {
		return nil, fmt.Errorf("connect to containerd at %s: %w", address, err)
	}
	return c, nil
}

func awaitUnary(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn,
	invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
) error {
	if err := await(ctx, cc); err != nil {
		return err
	}
	return invoke(ctx, method, req, reply, cc, opts...)
}

func awaitStream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string,
	open grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	if err := await(ctx, cc); err != nil {
		return nil, err
	}
	return open(ctx, desc, cc, method, opts...)
}

// await blocks until the connection is ready.
func await(ctx context.Context, cc *grpc.ClientConn) error {
	if cc.GetState() == connectivity.Ready {
		return nil
	}
	waiting, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for {
		state := cc.GetState()
		if state == connectivity.Ready {
			return nil
		}
		cc.Connect()
		if !cc.WaitForStateChange(waiting, state) {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return fmt.Errorf("containerd is not responding at %s: %w", cc.Target(), errdefs.ErrUnavailable)
		}
	}
}

// withRetry retries an idempotent step that a containerd restart interrupted.
func withRetry(ctx context.Context, step func() error) error {
	const attempts = 4
	var err error
	for i := range attempts {
		if err = toErrdefs(step()); !errdefs.IsUnavailable(err) || ctx.Err() != nil {
			return err
		}
		if !wait.Sleep(ctx, time.Duration(i+1)*100*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
	return err
}
