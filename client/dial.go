package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/client/endpoint"
	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/proto/call"
)

// dialTimeout is the default of Config.Timeout.
const dialTimeout = 5 * time.Second

// timeoutOf returns the dial timeout. It is longer for ssh, where the user may have to type a
// password.
func timeoutOf(to endpoint.Endpoint) time.Duration {
	if to.Scheme == endpoint.SSH {
		return time.Minute
	}
	return dialTimeout
}

// DialContext connects to one of the daemons listed in the muster context c. It ignores the context that cfg
// selects. DialContext dials immediately and returns the cause of a failure; gRPC alone would dial lazily and
// report only "unavailable". Unlike [Connect], it accepts a context without a credential, so that a user can
// connect in order to log in. Most programs should use [Connect].
func DialContext(ctx context.Context, cfg Config, c contexts.Context) (*grpc.ClientConn, error) {
	conn, err := connect(ctx, cfg, c)
	if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		return nil, ctx.Err() // report the cancellation, not an unreachable daemon
	}
	return conn, err
}

func connect(ctx context.Context, cfg Config, c contexts.Context) (*grpc.ClientConn, error) {
	to := c.Hosts[0]
	if to.Scheme == endpoint.SSH {
		return connectSSH(ctx, cfg, c)
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(cfg.Timeout, timeoutOf(to)))
	defer cancel()
	if to.Scheme == endpoint.TCP {
		return connectTCP(ctx, cfg, c)
	}
	if err := probe(ctx, cfg, to, insecure.NewCredentials()); err != nil {
		return nil, unreachable(to, err)
	}
	return socketClient(cfg.notices(), func(ctx context.Context) (net.Conn, error) { return dialEndpoint(ctx, cfg, to) }, userAgent(cfg))
}

func connectTCP(ctx context.Context, cfg Config, c contexts.Context) (*grpc.ClientConn, error) {
	creds, err := credentialsOf(cfg, c)
	if err != nil {
		return nil, err
	}
	first, err := firstResponder(ctx, cfg, c.Hosts, creds)
	if err != nil {
		return nil, err
	}
	return newClient(cfg.notices(), append(withFailover(cfg, c.Hosts, first),
		grpc.WithTransportCredentials(creds), userAgent(cfg),
		// Send keepalive pings to detect a dead manager. A manager that loses power does not close its connections.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: dialTimeout}),
	)...)
}

// NewConn returns a connection to a daemon's socket. It dials on first use, so it suits a server that
// may start before the daemon. Calls behave as on a [Client].
func NewConn(dial func(context.Context) (net.Conn, error)) (*grpc.ClientConn, error) {
	return socketClient(io.Discard, dial)
}

func socketClient(notices io.Writer, dial func(context.Context) (net.Conn, error), more ...grpc.DialOption) (*grpc.ClientConn, error) {
	return newClient(notices, append(more,
		grpc.WithTransportCredentials(insecure.NewCredentials()), // the socket's file mode controls access
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return dial(ctx) }),
	)...)
}

// userAgent sends the client's version. The daemon includes that version in its error for an unknown method.
func userAgent(cfg Config) grpc.DialOption { return grpc.WithUserAgent(call.UserAgent(cfg.Version)) }

// maxReconnectDelay lets a long-running client resume soon after an outage. gRPC's default is two minutes.
const maxReconnectDelay = 2 * time.Second

// reconnectWithin limits the delay between connection attempts. The other parameters are gRPC's defaults.
func reconnectWithin(limit time.Duration) grpc.DialOption {
	delays := backoff.DefaultConfig
	delays.MaxDelay = limit
	return grpc.WithConnectParams(grpc.ConnectParams{Backoff: delays, MinConnectTimeout: 20 * time.Second})
}

// targetScheme makes gRPC pass addresses to the dialer unresolved.
const targetScheme = "passthrough"

// newClient creates a connection. While a call waits for a leader, the connection writes a message to the "notices"
// writer.
func newClient(notices io.Writer, transport ...grpc.DialOption) (*grpc.ClientConn, error) {
	options := []grpc.DialOption{
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(call.MaxMessage)),
		reconnectWithin(maxReconnectDelay),
		grpc.WithChainUnaryInterceptor(assignRequestIDs(), retryUnavailable(notices)),
	}
	// Error translation is innermost, so that the interceptors above receive errdefs errors.
	conn, err := grpc.NewClient(targetScheme+":///localhost", slices.Concat(options, transport, rpcerror.DialOptions())...)
	if err != nil {
		return nil, fmt.Errorf("prepare a connection: %w", err)
	}
	return conn, nil
}

// dialEndpoint dials a unix or tcp endpoint.
func dialEndpoint(ctx context.Context, cfg Config, to endpoint.Endpoint) (net.Conn, error) {
	dial := cfg.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	return dial(ctx, to.Scheme, to.Addr)
}

// DialSocket returns a raw connection to the socket of the local daemon.
func DialSocket(ctx context.Context, cfg Config) (net.Conn, error) {
	c, err := cfg.Selected()
	if err != nil {
		return nil, err
	}
	to := c.Hosts[0]
	if to.Scheme != endpoint.Unix {
		return nil, errtext.Invalidf("this command needs a unix:// host, not %s", to)
	}
	conn, err := dialEndpoint(ctx, cfg, to)
	if err != nil {
		return nil, unreachable(to, err)
	}
	return conn, nil
}
