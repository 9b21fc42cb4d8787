// Package docker serves Docker's Engine API, so that Docker's tools work with muster. Like the CLI, it is
// a client of the daemon's socket. See DESIGN.md.
package docker

import (
	"slices"

	"google.golang.org/grpc"

	"github.com/muster/muster/gateway/docker/cluster"
	"github.com/muster/muster/gateway/docker/containers"
	"github.com/muster/muster/gateway/docker/engine"
	"github.com/muster/muster/gateway/docker/files"
	"github.com/muster/muster/gateway/docker/images"
	"github.com/muster/muster/gateway/docker/internal/build"
	"github.com/muster/muster/gateway/docker/networks"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/gateway/docker/services"
	"github.com/muster/muster/gateway/docker/volumes"
)

// Routes returns every operation of the API, including the unsupported ones. The handlers call the daemon
// over conn, which comes from client.NewConn.
func Routes(conn grpc.ClientConnInterface) []rest.Route {
	return withIntents(slices.Concat(
		services.Routes(conn),
		files.Routes(conn),
		networks.Routes(conn),
		volumes.Routes(conn),
		engine.Routes(conn),
		cluster.Routes(conn),
		containers.Routes(conn),
		images.Routes(conn),
		build.Routes(conn),
	))
}
