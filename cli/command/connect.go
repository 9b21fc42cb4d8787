package command

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/cli/internal/sshcontext"
	"github.com/muster/muster/cli/internal/tcpcontext"
	"github.com/muster/muster/client"
	"github.com/muster/muster/client/contexts"
	systempb "github.com/muster/muster/proto/system/v1"
)

// lazyConn is a command's only connection. It is dialed on first use.
type lazyConn struct {
	env *Env

	mu   sync.Mutex
	conn *grpc.ClientConn
	// hasSucceeded is set once a unary call through Env.Control has.
	hasSucceeded atomic.Bool
}

// watchedConn records the success of a call.
type watchedConn struct {
	*grpc.ClientConn
	hasSucceeded *atomic.Bool
}

// Invoke implements grpc.ClientConnInterface.
func (c watchedConn) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	err := c.ClientConn.Invoke(ctx, method, request, response, options...)
	if err == nil {
		c.hasSucceeded.Store(true)
	}
	return err
}

func (l *lazyConn) dialControl() (grpc.ClientConnInterface, error) {
	conn, err := l.dial()
	return watchedConn{conn, &l.hasSucceeded}, err
}

// dial returns the connection, creating it unless an earlier call succeeded.
func (l *lazyConn) dial() (*grpc.ClientConn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn != nil {
		return l.conn, nil
	}
	ctx := context.Background()
	if l.env.dialContext != nil {
		ctx = l.env.dialContext()
	}
	c, err := client.Connect(ctx, l.env.ClientConfig())
	if err != nil {
		return nil, err
	}
	l.conn = c.ClientConn
	return l.conn, nil
}

// dialLocal is like dial, for the APIs that a daemon serves only on its socket.
func (l *lazyConn) dialLocal() (*grpc.ClientConn, error) {
	c, err := l.env.Selected()
	if err != nil {
		return nil, err
	}
	if c.IsTCP() {
		return nil, Misusef("this command requires a node's local socket and cannot be used with %s: use --context default or --host ssh://NODE", c.Hosts[0])
	}
	return l.dial()
}

func (l *lazyConn) close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn == nil {
		return nil
	}
	if c, err := l.env.Selected(); err == nil && c.Cluster != "" { // a context without a cluster ID names one particular host
		ctx, cancel := context.WithTimeout(context.Background(), 1500*time.Millisecond) // ends before the notice of a missing leader
		defer cancel()
		// After an error, the next command tries again.
		_ = sshcontext.Refresh(ctx, l.conn, l.env.Contexts(), &c)
		if l.hasSucceeded.Load() { // a rejected credential would get a second record in the audit log
			_ = tcpcontext.Refresh(ctx, l.conn, l.env.Contexts(), c)
		}
	}
	return l.conn.Close()
}

// CancelDialWith makes ctx interrupt the connection attempts of Control, Images and Local. An established
// connection is not affected, so a command can still clean up after Ctrl-C.
func (e *Env) CancelDialWith(ctx context.Context) {
	e.dialContext = func() context.Context { return ctx }
}

// ClientConfig returns the client settings that the flags and the environment select.
func (e *Env) ClientConfig() client.Config {
	return client.Config{
		Host: e.Host, Context: e.Context, Identity: e.Identity, Timeout: e.Patience, Version: e.Version,
		Notices: e.Err, Dial: e.Dial, Getenv: e.Getenv, Now: e.Now, SudoPassword: e.sudoPassword,
	}
}

// Contexts returns the user's stored contexts.
func (e *Env) Contexts() contexts.Store { return e.ClientConfig().Contexts() }

// Override returns the name of the flag or variable that overrides "context use", or "".
func (e *Env) Override() string { return e.ClientConfig().Override() }

// Selected returns the context that commands use; see [client.Config.Selected].
func (e *Env) Selected() (contexts.Context, error) { return e.ClientConfig().Selected() }

// Connect connects to one of a context's daemons. Most commands should use [Env.Control].
func Connect(ctx context.Context, env *Env, c contexts.Context) (*grpc.ClientConn, error) {
	return client.DialContext(ctx, env.ClientConfig(), c)
}

// DialSocket returns a raw connection to the local daemon.
func DialSocket(ctx context.Context, env *Env) (net.Conn, error) {
	return client.DialSocket(ctx, env.ClientConfig())
}

// Repeatable returns a context that makes a command idempotent; see [client.Repeatable].
func Repeatable(ctx context.Context, env *Env) (context.Context, error) {
	return client.Repeatable(ctx, env.ClientConfig())
}

// Items lists the objects that use disk space in the cluster, such as images and volumes. It warns about nodes that did
// not respond.
func Items(ctx context.Context, env *Env, request *systempb.ListItemsRequest) ([]*systempb.Item, error) {
	api, err := Client(env, systempb.NewSystemServiceClient)()
	if err != nil {
		return nil, err
	}
	items, warnings, err := client.ListItems(ctx, api, request, env.Err)
	if err != nil {
		return nil, err
	}
	for _, w := range warnings {
		env.Warn("incomplete results: " + w)
	}
	return items, nil
}
