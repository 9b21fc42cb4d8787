package containers

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	dockernetwork "github.com/moby/moby/api/types/network"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/gateway/docker/rest"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// defaultEndpoint returns a container's connection to the default bridge, or nil. That connection stores the
// container's legacy links.
func defaultEndpoint(c *standalonepb.Container) *standalonepb.EndpointSpec {
	for _, e := range c.GetSpec().GetEndpoints() {
		if e.GetNetwork() == dockernetwork.NetworkBridge {
			return e
		}
	}
	return nil
}

func splitLink(link string) (target, alias string) {
	target, alias, _ = strings.Cut(link, ":")
	return target, cmp.Or(alias, target)
}

// removeContainerOrLink removes a container. If the "link" parameter is set, it removes the legacy link CONTAINER/ALIAS
// instead.
func (l lifecycleAPI) removeContainerOrLink(ctx context.Context, c *rest.Call) error {
	if !c.Bool("link") {
		return l.either(l.remove, rejectWith(removedByService))(ctx, c)
	}
	name, alias, _ := strings.Cut(strings.TrimPrefix(c.Name, "/"), "/")
	v, err := find(ctx, l.shared.containers, name, false)
	if err != nil {
		return err
	}
	if alias == "" {
		return rest.Errorf(http.StatusConflict, "Conflict, cannot remove the default link name of the container")
	}
	e := proto.CloneOf(defaultEndpoint(v.GetStandalone()))
	at := slices.IndexFunc(e.GetLinks(), func(link string) bool {
		_, known := splitLink(link)
		return known == alias
	})
	if at < 0 {
		return rest.Errorf(http.StatusNotFound, "No such container: %s", c.Name)
	}
	e.Links = slices.Delete(e.GetLinks(), at, at+1)
	_, err = l.node.ConnectContainer(ctx, &standalonepb.ConnectContainerRequest{ContainerId: v.id(), Endpoint: e, Replace: true})
	return noContent(c, err)
}
