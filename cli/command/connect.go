package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"github.com/muster/muster/cli/contexts"
	"github.com/muster/muster/cli/endpoint"
	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/proto/call"
)

// dialTimeout limits how long a command waits to connect to its daemon, unless the Env overrides
// it.
const dialTimeout = 5 * time.Second

// timeoutOf returns the dial timeout. It is longer for ssh, where the user may have to type a
// password.
func timeoutOf(to endpoint.Endpoint) time.Duration {
	if to.Scheme == endpoint.SSH {
		return time.Minute
	}
	return dialTimeout
}

// link is a command's only connection. It is dialed on first use.
type link struct {
	env *Env

	mu   sync.Mutex
	conn *grpc.ClientConn
}

// dial returns the connection, creating it unless an earlier call succeeded.
func (l *link) dial() (*grpc.ClientConn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn != nil {
		return l.conn, nil
	}
	c, err := l.env.Selected()
	if err != nil {
		return nil, err
	}
	if err := checkCredential(l.env, c); err != nil {
		return nil, err
	}
	l.conn, err = Connect(context.Background(), l.env, c)
	return l.conn, err
}

// dialLocal is like dial, for the APIs that a daemon serves only on its socket.
func (l *link) dialLocal() (*grpc.ClientConn, error) {
	c, err := l.env.Selected()
	if err != nil {
		return nil, err
	}
	if c.IsTCP() {
		return nil, Misusef("this command works on the socket of one node and cannot be used with %s: use --context default or --host ssh://NODE", c.Hosts[0])
	}
	return l.dial()
}

func (l *link) close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn == nil {
		return nil
	}
	return l.conn.Close()
}

// Connect connects to one of a context's daemons or returns the reason that it cannot. gRPC alone
// would dial lazily and report only "unavailable". Most commands should use [Env.Control].
func Connect(ctx context.Context, env *Env, c contexts.Context) (*grpc.ClientConn, error) {
	to := c.Hosts[0]
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(env.Patience, timeoutOf(to)))
	defer cancel()
	switch to.Scheme {
	case endpoint.TCP:
		return connectTCP(ctx, env, c)
	case endpoint.SSH:
		return connectSSH(ctx, env, to)
	}
	if err := probe(ctx, env, to, insecure.NewCredentials()); err != nil {
		return nil, unreachable(to, err)
	}
	return socketClient(env.Err, func(ctx context.Context) (net.Conn, error) { return reach(ctx, env, to) }, userAgent(env))
}

func connectTCP(ctx context.Context, env *Env, c contexts.Context) (*grpc.ClientConn, error) {
	creds, err := credentialsOf(env, c)
	if err != nil {
		return nil, err
	}
	first, err := firstToAnswer(ctx, env, c.Hosts, creds)
	if err != nil {
		return nil, err
	}
	return newClient(env.Err, append(withFailover(env, c.Hosts, first),
		grpc.WithTransportCredentials(creds), userAgent(env),
		// A manager that loses power does not close its connections.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: dialTimeout}),
	)...)
}

// connectSSH passes its first connection to gRPC, so that ssh prompts for a password only once.
func connectSSH(ctx context.Context, env *Env, to endpoint.Endpoint) (*grpc.ClientConn, error) {
	first, err := endpoint.DialSSH(ctx, to.Addr)
	if err != nil {
		return nil, unreachable(to, err)
	}
	var used atomic.Bool
	conn, err := socketClient(env.Err, func(ctx context.Context) (net.Conn, error) {
		if used.Swap(true) {
			return endpoint.DialSSH(ctx, to.Addr)
		}
		return first, nil
	}, userAgent(env))
	if err != nil {
		return nil, errors.Join(err, first.Close())
	}
	conn.Connect()
	return conn, nil
}

// NewConn returns a connection to a daemon's socket for a long-running client. Like a command's
// connection, it assigns request IDs to writes, waits for a leader and returns errdefs errors. It
// dials on first use.
func NewConn(dial func(context.Context) (net.Conn, error)) (*grpc.ClientConn, error) {
	return socketClient(io.Discard, dial)
}

func socketClient(notices io.Writer, dial func(context.Context) (net.Conn, error), more ...grpc.DialOption) (*grpc.ClientConn, error) {
	return newClient(notices, append(more,
		grpc.WithTransportCredentials(insecure.NewCredentials()), // the socket's file mode controls access
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return dial(ctx) }),
	)...)
}

// userAgent sends the client's version, which the daemon includes in its error for an unknown
// method.
func userAgent(env *Env) grpc.DialOption { return grpc.WithUserAgent(call.UserAgent(env.Version)) }

// targetScheme makes gRPC pass addresses to the dialer unresolved.
const targetScheme = "passthrough"

// newClient creates a connection that writes a message to notices when it waits for a leader.
func newClient(notices io.Writer, transport ...grpc.DialOption) (*grpc.ClientConn, error) {
	options := []grpc.DialOption{
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(call.MaxMessage)),
		grpc.WithChainUnaryInterceptor(identify(), retryUnavailable(notices)),
	}
	// Error translation is innermost, so that the interceptors above receive errdefs errors.
	conn, err := grpc.NewClient(targetScheme+":///localhost", slices.Concat(options, transport, rpcerror.DialOptions())...)
	if err != nil {
		return nil, fmt.Errorf("prepare a connection: %w", err)
	}
	return conn, nil
}

// reach dials a unix or tcp endpoint.
func reach(ctx context.Context, env *Env, to endpoint.Endpoint) (net.Conn, error) {
	dial := env.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	return dial(ctx, to.Scheme, to.Addr)
}

// DialSocket returns a raw connection to the local daemon.
func DialSocket(ctx context.Context, env *Env) (net.Conn, error) {
	c, err := env.Selected()
	if err != nil {
		return nil, err
	}
	to := c.Hosts[0]
	if to.Scheme != endpoint.Unix {
		return nil, Misusef("this command needs a unix:// host, not %s", to)
	}
	conn, err := reach(ctx, env, to)
	if err != nil {
		return nil, unreachable(to, err)
	}
	return conn, nil
}
