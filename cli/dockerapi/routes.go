// Package dockerapi serves Docker's Engine API, so that Docker's tools work with muster.
// It is a client of the daemon's socket, like a command. See DESIGN.md.
package dockerapi

import (
	"slices"

	"google.golang.org/grpc"

	"github.com/muster/muster/cli/dockerapi/cluster"
	"github.com/muster/muster/cli/dockerapi/containers"
	"github.com/muster/muster/cli/dockerapi/engine"
	"github.com/muster/muster/cli/dockerapi/files"
	"github.com/muster/muster/cli/dockerapi/images"
	"github.com/muster/muster/cli/dockerapi/networks"
	"github.com/muster/muster/cli/dockerapi/rest"
	"github.com/muster/muster/cli/dockerapi/services"
	"github.com/muster/muster/cli/dockerapi/volumes"
)

// Routes returns every operation of the API, including the unsupported ones. The handlers call the
// daemon over conn, which comes from command.NewConn.
func Routes(conn grpc.ClientConnInterface) []rest.Route {
	return slices.Concat(
		services.Routes(conn),
		files.Routes(conn),
		networks.Routes(conn),
		volumes.Routes(conn),
		engine.Routes(conn),
		cluster.Routes(conn),
		containers.Routes(conn),
		images.Routes(conn),
		rest.Refuse("muster does not build images; build elsewhere, then push or load the image",
			"POST /build", "POST /build/prune", "POST /session"),
	)
}
