// Package build serves the build operations of the Engine API. It passes builds through to the node's builder, and
// converts the operations on the build cache.
package build

import (
	"google.golang.org/grpc"

	"github.com/muster/muster/gateway/docker/rest"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

type handlers struct {
	builds standalonepb.BuildServiceClient
}

// Routes returns the build operations.
func Routes(conn grpc.ClientConnInterface) []rest.Route {
	h := handlers{standalonepb.NewBuildServiceClient(conn)}
	return []rest.Route{
		{Pattern: "POST /build", Handle: h.proxy, Stream: true},
		{Pattern: "POST /build/cancel", Handle: h.proxy},
		{Pattern: "POST /build/prune", Handle: h.prune, Stream: true},
		{Pattern: "POST /session", Handle: h.proxy, Stream: true},
		{Pattern: "POST /grpc", Handle: h.proxy, Stream: true},
	}
}
