// Package images serves /images of the Engine API, for the images on the node that receives the
// request.
package images

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	"github.com/muster/muster/gateway/docker/rest"
	controlpb "github.com/muster/muster/proto/control/v1"
)

type api struct{ node controlpb.ImageServiceClient }

// Routes returns the operations on images.
func Routes(conn grpc.ClientConnInterface) []rest.Route {
	a := api{controlpb.NewImageServiceClient(conn)}
	served := []rest.Route{
		{Pattern: "GET /images/json", Handle: a.list},
		{Pattern: "GET /images/{name}/json", Handle: a.inspect},
		{Pattern: "GET /images/{name}/history", Handle: a.history},
		{Pattern: "GET /images/{name}/attestations", Handle: a.attestations},
		{Pattern: "GET /images/search", Handle: a.search},
		{Pattern: "POST /images/create", Handle: a.create, Stream: true},
		{Pattern: "POST /images/{name}/push", Handle: a.push, Stream: true},
		{Pattern: "POST /images/load", Handle: a.load, Stream: true},
		{Pattern: "GET /images/get", Handle: a.save, Stream: true},
		{Pattern: "GET /images/{name}/get", Handle: a.save, Stream: true},
		{Pattern: "POST /images/{name}/tag", Handle: a.tag},
		{Pattern: "DELETE /images/{name}", Handle: a.remove},
		{Pattern: "POST /images/prune", Handle: a.prune, Stream: true},
	}
	for i, route := range served {
		served[i].Handle = func(ctx context.Context, c *rest.Call) error {
			if err := checkPlatforms(slices.Concat(c.Query["platform"], c.Query["platforms"])); err != nil {
				return err
			}
			return route.Handle(ctx, c)
		}
	}
	return served
}
