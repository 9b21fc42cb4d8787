// Package kubefront is the daemon's part of the Kubernetes API. It terminates TLS, authenticates users and pods, and
// proxies their requests to the helper program muster-kube, which it runs while the node is a manager.
package kubefront

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/internal/quota"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/audit"
	"github.com/muster/muster/proto/call"
)

// Limits on the daemon resources that clients can use.
const (
	maxConnections, maxConnectionsPerAddr = 4096, 512
	maxRelayed, maxRelayedPerNode         = 16384, 2048
	maxHeader                             = 256 << 10 // includes the command of an exec
	headerTimeout, idleTimeout            = 10 * time.Second, 5 * time.Minute
	// pingPeriod is the idle time after which an HTTP/2 connection is probed, so that a dead client's watches end.
	pingPeriod = time.Minute
)

// Users verifies credentials against the cluster state.
type Users interface {
	// Authenticate returns p with the name of its user.
	Authenticate(ctx context.Context, p call.Principal) (call.Principal, error)
	// Valid returns an error if a credential is no longer valid. It does not block.
	Valid(credentialID string) error
}

// Server is the Kubernetes API of one node.
type Server struct {
	Listener net.Listener
	// Relayed delivers the listeners for the connections of pods.
	Relayed <-chan net.Listener
	// Binary is the path of muster-kube. RunDir is a private directory for its socket.
	Binary, RunDir string
	DaemonSocket   string
	// Certificate returns the certificate for a server name, or nil.
	Certificate func(ctx context.Context, serverName string) *tls.Certificate
	IsManager   func() bool
	Users       Users
	// AuthenticatePod verifies a service account token. The function recheck is like [Users.Valid].
	AuthenticatePod func(ctx context.Context, token string) (p call.Principal, recheck func() error, err error)
	// Refused records rejected credentials. It may be nil.
	Refused audit.Refuser
	Log     *slog.Logger
}

// Run serves until ctx is done. It then aborts the open requests and stops the helper program.
func (s Server) Run(ctx context.Context) error {
	if err := errors.Join(os.RemoveAll(s.RunDir), os.Mkdir(s.RunDir, 0o700)); err != nil {
		return fmt.Errorf("create the directory for the socket of muster-kube: %w", err)
	}
	// The socket's name is unique to this daemon, because the helper of a killed daemon may still be about to remove
	// its own socket.
	h := helper{Server: s, socket: filepath.Join(s.RunDir, fmt.Sprintf("%d.sock", os.Getpid())), needed: wait.NewSignal()}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		h.supervise(ctx)
		return nil
	})
	g.Go(func() error { return s.serve(ctx, h.dial) })
	return g.Wait()
}

func (s Server) serve(ctx context.Context, dial func(context.Context) (net.Conn, error)) error {
	// Log HTTP errors only at debug level, because any client can cause them.
	errorLog := slog.NewLogLogger(s.Log.Handler(), slog.LevelDebug)
	transport := &http.Transport{
		DialContext:         func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
		MaxIdleConnsPerHost: 64, IdleConnTimeout: time.Minute, DisableCompression: true,
	}
	defer transport.CloseIdleConnections()
	server := &http.Server{
		Handler: s.guard(newProxy(transport, errorLog)), BaseContext: func(net.Listener) context.Context { return ctx },
		ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeader, ErrorLog: errorLog,
		HTTP2: &http.HTTP2Config{SendPingTimeout: pingPeriod},
		TLSConfig: &tls.Config{
			MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true, ClientAuth: tls.RequestClientCert,
			GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
				if c := s.Certificate(ctx, hello.ServerName); c != nil {
					return c, nil
				}
				return nil, errors.New("this node has no certificate: it is not part of a cluster")
			},
		},
	}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	go s.serveRelayed(ctx, server)
	if err := server.ServeTLS(quota.Listener(s.Listener, maxConnections, maxConnectionsPerAddr), "", ""); ctx.Err() == nil {
		return fmt.Errorf("serve the Kubernetes API on %s: %w", s.Listener.Addr(), err)
	}
	return nil
}

func (s Server) serveRelayed(ctx context.Context, server *http.Server) {
	for {
		select {
		case l := <-s.Relayed:
			_ = server.ServeTLS(quota.Listener(l, maxRelayed, maxRelayedPerNode), "", "") // returns when the manager stops
		case <-ctx.Done():
			return
		}
	}
}
