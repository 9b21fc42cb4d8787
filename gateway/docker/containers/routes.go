// Package containers serves /containers and /exec of the Engine API for standalone containers and the
// containers of tasks. The container's node handles the request, so everything except the restart of a task works on
// a worker and without a quorum.
package containers

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/proto/call"
	containerspb "github.com/muster/muster/proto/containers/v1"
	insidepb "github.com/muster/muster/proto/inside/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// lookupTimeout limits a container lookup, even in calls that have no timeout.
const lookupTimeout = time.Minute

type api struct {
	conn       grpc.ClientConnInterface
	containers containerspb.ContainerServiceClient
	inside     insidepb.InsideServiceClient
	execs      *registry
}

// Routes returns the operations on containers and execs.
func Routes(conn grpc.ClientConnInterface) []rest.Route {
	a := api{conn, containerspb.NewContainerServiceClient(conn), insidepb.NewInsideServiceClient(conn), new(registry)}
	l := lifecycleAPI{a, standalonepb.NewLifecycleServiceClient(conn)}
	return slices.Concat([]rest.Route{
		// Stream disables the timeout, because creating a container may unpack the image and populate volumes.
		{Pattern: "POST /containers/create", Handle: l.create, Stream: true},
		{Pattern: "POST /containers/prune", Handle: l.prune, Stream: true},
		{Pattern: "DELETE /containers/{id}", Handle: l.removeContainerOrLink, Stream: true},
		{Pattern: "POST /containers/{id}/rename", Handle: l.either(l.rename, rejectWith(definedByService))},
		{Pattern: "POST /containers/{id}/update", Handle: rest.BodyFirst(l.either(l.update, rejectWith(definedByService)))},
		{Pattern: "GET /containers/json", Handle: a.list},
		{Pattern: "GET /containers/{id}/json", Handle: a.on(a.inspect)},
		{Pattern: "GET /containers/{id}/top", Handle: a.on(a.top)},
		{Pattern: "GET /containers/{id}/logs", Handle: a.on(a.logs), Stream: true},
		{Pattern: "GET /containers/{id}/stats", Handle: a.on(a.stats), Stream: true},
		{Pattern: "POST /containers/{id}/start", Handle: l.either(l.start, start), Stream: true},
		{Pattern: "POST /containers/{id}/stop", Handle: l.either(l.stop, a.stop), Stream: true},
		{Pattern: "POST /containers/{id}/restart", Handle: l.either(l.restart, a.restart), Stream: true},
		{Pattern: "POST /containers/{id}/kill", Handle: a.on(a.kill)},
		{Pattern: "POST /containers/{id}/pause", Handle: a.on(a.setPaused(true))},
		{Pattern: "POST /containers/{id}/unpause", Handle: a.on(a.setPaused(false))},
		{Pattern: "POST /containers/{id}/wait", Handle: l.either(l.wait, a.wait), Stream: true},
		{Pattern: "POST /containers/{id}/attach", Handle: rest.RawErrors(a.on(a.attach)), Stream: true},
		{Pattern: "GET /containers/{id}/attach/ws", Handle: a.on(a.attach), Stream: true},
		{Pattern: "POST /containers/{id}/resize", Handle: a.on(a.resize)},
		{Pattern: "HEAD /containers/{id}/archive", Handle: a.on(a.statPath)},
		{Pattern: "GET /containers/{id}/archive", Handle: a.on(a.readArchive), Stream: true},
		{Pattern: "PUT /containers/{id}/archive", Handle: a.on(a.writeArchive), Stream: true},
		{Pattern: "POST /containers/{id}/exec", Handle: rest.BodyFirst(a.on(a.createExec))},
		{Pattern: "POST /exec/{id}/start", Handle: a.startExec, Stream: true},
		{Pattern: "POST /exec/{id}/resize", Handle: a.resizeExec},
		{Pattern: "GET /exec/{id}/json", Handle: a.inspectExec},
	}, rootFSRoutes(l))
}

// handler handles a call for one container. Calls made with ctx are routed to its node.
type handler func(ctx context.Context, c *rest.Call, v view) error

// on finds the container that a call names, and passes it to h.
func (a api) on(h handler) func(context.Context, *rest.Call) error {
	return func(ctx context.Context, c *rest.Call) error {
		v, err := find(ctx, a.containers, followLink(ctx, a.containers, c.Name), c.Bool("size"))
		if err != nil {
			return err
		}
		return h(call.To(ctx, v.GetTask().GetNodeId()), c, v)
	}
}
