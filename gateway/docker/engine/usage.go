package engine

import (
	"context"
	"io"
	"net/http"
	"slices"

	buildtypes "github.com/moby/moby/api/types/build"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/volume"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/gateway/docker/containers"
	"github.com/muster/muster/gateway/docker/images"
	"github.com/muster/muster/gateway/docker/internal/build"
	"github.com/muster/muster/gateway/docker/rest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	systempb "github.com/muster/muster/proto/system/v1"
)

// diskUsage is the response format used until API 1.52. Docker's module has only the newer format.
type diskUsage struct {
	LayersSize int64
	Images     []image.Summary
	Containers []container.Summary
	Volumes    []volume.Volume
	BuildCache []buildtypes.CacheRecord
}

func (h handlers) diskUsage(ctx context.Context, c *rest.Call) (err error) {
	kinds := slices.Compact(slices.Sorted(slices.Values(c.Query["type"])))
	if len(kinds) == 0 {
		kinds = []string{"build-cache", "container", "image", "volume"}
	}
	var usage diskUsage
	for _, kind := range kinds {
		switch kind {
		case "build-cache":
			usage.BuildCache, err = build.Cache(ctx, h.conn)
		case "container":
			usage.Containers, err = containers.List(ctx, h.conn, true)
		case "image":
			usage.Images, usage.LayersSize, err = images.Usage(ctx, h.conn)
		case "volume":
			usage.Volumes, err = h.volumeUsage(ctx)
		default:
			err = rest.Invalidf("unknown object type: %s: use build-cache, container, image or volume", kind)
		}
		if err != nil {
			return err
		}
	}
	return c.JSON(http.StatusOK, usage)
}

// volumeUsage lists the named volumes on this node's disk.
func (h handlers) volumeUsage(ctx context.Context) ([]volume.Volume, error) {
	list := []volume.Volume{}
	sizes, err := h.volumeSizes(ctx)
	if err != nil || len(sizes) == 0 {
		return list, err
	}
	all, err := catalog.NewVolumes(h.conn).List(ctx)
	for _, v := range all {
		if size, here := sizes[v.Name()]; here {
			shown := v.Docker()
			shown.UsageData = &volume.UsageData{Size: size, RefCount: int64(v.GetTasks()) + int64(len(v.Local.GetContainers()))}
			list = append(list, shown)
		}
	}
	return list, err
}

// volumeSizes uses the cluster API on a manager, and the node's API elsewhere. The cluster API is preferred, because it
// also works for users who lack permission to manage the node.
func (h handlers) volumeSizes(ctx context.Context) (map[string]int64, error) {
	status, err := h.local.GetStatus(ctx, &nodepb.GetStatusRequest{})
	if err != nil {
		return nil, err
	}
	if status.GetRole() != clusterpb.NodeRole_NODE_ROLE_MANAGER {
		return catalog.Items{Conn: h.conn}.VolumeSizes(ctx)
	}
	request := &systempb.ListItemsRequest{Kinds: []systempb.Kind{systempb.Kind_KIND_VOLUME}, NodeId: status.GetNodeId()}
	items, _, err := client.ListItems(ctx, systempb.NewSystemServiceClient(h.conn), request, io.Discard)
	sizes := make(map[string]int64)
	for _, item := range items {
		sizes[item.GetId()] = item.GetSizeBytes()
	}
	return sizes, err
}
