package delegate

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/gateway/docker"
	"github.com/muster/muster/gateway/docker/rest"
)

// gateway serves the Engine API to one helper. It uses the command's own connection, so the helper has the
// user's permissions.
type gateway struct {
	host   string
	remove func() // removes the socket
	server *http.Server
	cancel context.CancelFunc
}

// serveGateway listens on a socket that only this user can open. The gateway outlives ctx, because an
// interrupted helper still has containers to stop.
func serveGateway(ctx context.Context, env *command.Env) (*gateway, error) {
	listener, host, remove, err := listenPrivately(ctx)
	if err != nil {
		return nil, fmt.Errorf("create a socket for the helper program: %w", err)
	}
	g := &gateway{host: host, remove: remove}
	ctx, g.cancel = context.WithCancel(context.WithoutCancel(ctx))
	// Connect to the daemon only on the first request, because help, "logout" and "compose config" must work without a
	// daemon.
	handler := sync.OnceValue(func() http.Handler { return engineAPI(env) })
	g.server = &http.Server{
		Handler:     http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handler().ServeHTTP(w, r) }),
		BaseContext: func(net.Listener) context.Context { return ctx }, ReadHeaderTimeout: time.Minute,
	}
	go func() { _ = g.server.Serve(listener) }() // if Serve fails, the helper reports a connection error
	return g, nil
}

func (g *gateway) close() {
	g.cancel()
	_ = g.server.Close()
	g.remove()
}

// engineAPI connects to the daemon. If that fails, the handler returns the reason for every request.
func engineAPI(env *command.Env) http.Handler {
	conn, err := env.Control()
	if err != nil {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = io.WriteString(w, command.Text(err))
		})
	}
	log := slog.New(slog.NewTextHandler(env.Err, &slog.HandlerOptions{Level: slog.LevelError}))
	return rest.Handler{Routes: docker.Routes(conn), Log: log}
}
