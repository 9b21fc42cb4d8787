// Package proxy is the HTTP proxy that serves the cluster's routes on ports 80 and 443 of every node.
//
// [Run] is the proxy process, which outlives the daemon. [Feed] is the daemon's side: it sends the process its hosts,
// and reads its status. See DESIGN.md.
package proxy

import (
	"context"
	"io"
	"log/slog"

	"github.com/muster/muster/ingress/proxy/internal/server"
)

// Config configures the proxy process.
type Config struct {
	// Socket is the path of the control socket.
	Socket string
	// HTTP and HTTPS are the addresses to listen on.
	HTTP, HTTPS string
	// AccessLog receives one line of JSON for each request. It may be nil.
	AccessLog io.Writer
	// Confine makes the process drop its privileges once the control socket is open.
	Confine bool
	Log     *slog.Logger
}

// Run serves routes until ctx is done, and then gives the requests in progress a few seconds to finish, or
// [DrainTimeout]. It opens its ports once a [Feed] has sent the first table.
func Run(ctx context.Context, cfg Config) error { return server.Run(ctx, server.Config(cfg)) }

// DrainTimeout is how long a proxy keeps serving its open requests and WebSockets after another proxy has taken over.
const DrainTimeout = server.DrainTimeout

// RouteStats counts the requests of one route since the proxy started or the route was added.
type RouteStats = server.RouteStats
