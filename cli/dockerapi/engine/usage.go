package engine

import (
	"context"
	"io"
	"net/http"
	"slices"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/volume"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/dockerapi/containers"
	"github.com/muster/muster/cli/dockerapi/convert"
	"github.com/muster/muster/cli/dockerapi/images"
	"github.com/muster/muster/cli/dockerapi/rest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	systempb "github.com/muster/muster/proto/system/v1"
)

// diskUsage is the response format used until API 1.52. Docker's module has only the newer format.
type diskUsage struct {
	LayersSize int64
	Images     []image.Summary
	Containers []container.Summary
	Volumes    []volume.Volume
	BuildCache []struct{}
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
			usage.BuildCache = []struct{}{}
		case "container":
			usage.Containers, err = containers.List(ctx, h.conn, true)
		case "image":
			usage.Images, err = images.List(ctx, h.conn)
		case "volume":
			usage.Volumes, err = h.volumeUsage(ctx)
		default:
			err = rest.Invalidf("unknown object type: %s: use build-cache, container, image or volume", kind)
		}
		if err != nil {
			return err
		}
	}
	for i := range usage.Images {
		// Each image counts in full. With -1 ("unknown"), docker would report images in use as
		// reclaimable.
		usage.Images[i].SharedSize = 0
		usage.LayersSize += usage.Images[i].Size
	}
	return c.JSON(http.StatusOK, usage)
}

// volumeUsage lists the named volumes on this node's disk. Only a manager can list them.
func (h handlers) volumeUsage(ctx context.Context) ([]volume.Volume, error) {
	list := []volume.Volume{}
	status, err := h.local.GetStatus(ctx, &nodepb.GetStatusRequest{})
	if status.GetRole() != clusterpb.NodeRole_NODE_ROLE_MANAGER {
		return list, err
	}
	env := &command.Env{Err: io.Discard, Control: func() (grpc.ClientConnInterface, error) { return h.conn, nil }}
	items, err := command.Items(ctx, env, &systempb.ListItemsRequest{Kinds: []systempb.Kind{systempb.Kind_KIND_VOLUME}, NodeId: status.GetNodeId()})
	if err != nil {
		return nil, err
	}
	sizes := make(map[string]int64)
	for _, item := range items {
		sizes[item.GetId()] = item.GetSizeBytes()
	}
	views, err := command.Volumes(ctx, controlpb.NewVolumeServiceClient(h.conn))
	for _, view := range views {
		v := convert.ShowVolume(view)
		if size, here := sizes[v.Name]; here {
			v.UsageData = &volume.UsageData{Size: size, RefCount: int64(view.GetTasks())}
			list = append(list, v)
		}
	}
	return list, err
}
