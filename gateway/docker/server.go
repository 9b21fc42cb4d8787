package docker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/gateway/docker/services"
	"github.com/muster/muster/internal/quota"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// Limits on the daemon resources that clients can use. Each stream needs a connection: "docker
// stats" opens one per container.
const (
	maxConnections, maxConnectionsPerAddr = 4096, 512 // the second limit is per TCP client address
	maxHeader                             = 256 << 10 // includes the path, where filters may list many IDs
	headerTimeout, idleTimeout            = 10 * time.Second, 5 * time.Minute
)

// Server is the Engine API of one node.
type Server struct {
	// Dial connects to the daemon's own socket.
	Dial func(ctx context.Context) (net.Conn, error)
	// Deprecated: lists use Dial, like all other requests.
	LeaderReads services.LeaderReads
	// Socket must be accessible only to root.
	Socket net.Listener
	// Remote is the listener that is served with TLS. If it is nil, only Socket is served.
	Remote net.Listener
	TLS    TLS
	Log    *slog.Logger
}

// Run serves until ctx is done. It then aborts in-flight calls and closes the listeners.
func (s Server) Run(ctx context.Context) error {
	conn, err := client.NewConn(s.Dial)
	if err != nil {
		return err
	}
	handler := rest.Handler{Routes: Routes(conn), Log: s.Log}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.serve(ctx, quota.Listener(s.Socket, maxConnections, maxConnections), handler) })
	if s.Remote != nil {
		g.Go(func() error {
			return s.serve(ctx, s.TLS.listener(s.Remote), s.TLS.guard(nodepb.NewLocalServiceClient(conn), handler))
		})
	}
	return errors.Join(g.Wait(), conn.Close())
}

func (s Server) serve(ctx context.Context, l net.Listener, handler http.Handler) error {
	server := &http.Server{
		Handler: handler, BaseContext: func(net.Listener) context.Context { return ctx }, ConnContext: rest.WithConnection,
		ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeader,
		ErrorLog: slog.NewLogLogger(s.Log.Handler(), slog.LevelDebug), // any client can cause handshake errors
	}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	if err := server.Serve(l); ctx.Err() == nil {
		return fmt.Errorf("serve the Docker API on %s: %w", l.Addr(), err)
	}
	return nil
}
