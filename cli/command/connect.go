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

// dialTimeout bounds how long a command waits to reach its daemon, unless the
// environment says otherwise.
const dialTimeout = 5 * time.Second

// timeoutOf is longer for ssh, where somebody may have to type a password.
func timeoutOf(to endpoint.Endpoint) time.Duration {
	if to.Scheme == endpoint.SSH {
		return time.Minute
	}
	return dialTimeout
}

// link is the one connection a command makes, on first use.
type link struct {
	env *Env

	mu   sync.Mutex
	conn *grpc.ClientConn
}

// dial returns the connection, making it unless an earlier call has succeeded.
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

// dialLocal is dial for what a daemon answers on its socket only.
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

// Connect reaches a daemon of a context or says why it cannot. gRPC by itself would dial
// later, and report no more than "unavailable". Most commands want [Env.Control].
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
		// A manager that lost its power does not close its connections.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: dialTimeout}),
	)...)
}

// connectSSH hands its first connection to gRPC, so that ssh asks for a password once.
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

// NewConn returns a connection to a daemon's socket for a client that runs for long. Like
// a command's, it gives writes an id, waits for a leader, and returns errors of errdefs'
// kinds. It dials on first use.
func NewConn(dial func(context.Context) (net.Conn, error)) (*grpc.ClientConn, error) {
	return socketClient(io.Discard, dial)
}

func socketClient(notices io.Writer, dial func(context.Context) (net.Conn, error), more ...grpc.DialOption) (*grpc.ClientConn, error) {
	return newClient(notices, append(more,
		grpc.WithTransportCredentials(insecure.NewCredentials()), // the socket's file mode is the guard
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return dial(ctx) }),
	)...)
}

// userAgent sends the client's version, which a daemon names if it does not have a method.
func userAgent(env *Env) grpc.DialOption { return grpc.WithUserAgent(call.UserAgent(env.Version)) }

// targetScheme makes gRPC leave addresses to the dialer.
const targetScheme = "passthrough"

// newClient prepares a connection, which tells on notices when it waits for a leader.
func newClient(notices io.Writer, transport ...grpc.DialOption) (*grpc.ClientConn, error) {
	options := []grpc.DialOption{
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(call.MaxMessage)),
		grpc.WithChainUnaryInterceptor(identify(), retryUnavailable(notices)),
	}
	// Translation is innermost: the interceptors above see kinds of errors.
	conn, err := grpc.NewClient(targetScheme+":///localhost", slices.Concat(options, transport, rpcerror.DialOptions())...)
	if err != nil {
		return nil, fmt.Errorf("prepare a connection: %w", err)
	}
	return conn, nil
}

// reach makes a connection to a unix or tcp endpoint.
func reach(ctx context.Context, env *Env, to endpoint.Endpoint) (net.Conn, error) {
	dial := env.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	return dial(ctx, to.Scheme, to.Addr)
}

// DialSocket returns a bare connection to the daemon of this machine.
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
