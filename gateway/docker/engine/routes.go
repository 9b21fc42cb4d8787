// Package engine serves the daemon-wide operations of the Engine API: version, info, events, disk
// usage and registry queries.
package engine

import (
	"context"
	"net/http"
	"slices"

	"google.golang.org/grpc"

	"github.com/muster/muster/gateway/docker/rest"
	nodepb "github.com/muster/muster/proto/node/v1"
)

type handlers struct {
	conn  grpc.ClientConnInterface
	local nodepb.LocalServiceClient
}

// Routes returns the operations on the daemon.
func Routes(conn grpc.ClientConnInterface) []rest.Route {
	h := handlers{conn, nodepb.NewLocalServiceClient(conn)}
	return slices.Concat(
		[]rest.Route{
			{Pattern: "GET /_ping", Handle: h.ping},
			{Pattern: "HEAD /_ping", Handle: h.ping},
			{Pattern: "GET /version", Handle: h.version},
			{Pattern: "GET /info", Handle: h.info},
			{Pattern: "GET /events", Handle: h.events, Stream: true},
			{Pattern: "GET /system/df", Handle: h.diskUsage, Stream: true}, // walks through every volume
			{Pattern: "POST /auth", Handle: h.auth},
			{Pattern: "GET /distribution/{name}/json", Handle: h.distribution},
			{Pattern: "GET /plugins", Handle: listPlugins},
		},
		rest.Refuse("muster does not run managed plugins",
			"GET /plugins/privileges", "POST /plugins/pull", "POST /plugins/create", "GET /plugins/{name}/json", "DELETE /plugins/{name}",
			"POST /plugins/{name}/enable", "POST /plugins/{name}/disable", "POST /plugins/{name}/upgrade",
			"POST /plugins/{name}/push", "POST /plugins/{name}/set"),
	)
}

func listPlugins(_ context.Context, c *rest.Call) error {
	if _, err := c.Filters("capability", "enabled"); err != nil {
		return err
	}
	return c.JSON(http.StatusOK, []any{})
}
