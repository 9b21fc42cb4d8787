// Package diskusage reports this node's disk usage and host paths to the leader, and removes the images that the
// leader has found unused.
package diskusage

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/containerd/errdefs"

	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/image"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	systempb "github.com/muster/muster/proto/system/v1"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/internal/treesize"
	"github.com/muster/muster/worker/tasklog"
	"github.com/muster/muster/worker/volumes"
)

// maxItems is how many items go into one response.
const maxItems = 100

// Server implements DiskService.
type Server struct {
	systempb.UnimplementedDiskServiceServer

	// Images is nil on a node without an image store.
	Images  *images.Store
	Volumes *volumes.Store
	// BuildCache is nil on a node without builders.
	BuildCache standalonepb.BuildServiceServer
	// Standalone is nil on a node that cannot run standalone containers.
	Standalone interface {
		List() []*standalonepb.Container
	}
	// StateDir holds the logs of tasks.
	StateDir string
	// Host is the node's root directory.
	Host fs.FS
}

// MeasureItems lists the node's items of a kind, with their sizes.
func (s Server) MeasureItems(r *systempb.MeasureItemsRequest, stream systempb.DiskService_MeasureItemsServer) error {
	items, err := s.measure(stream.Context(), r.GetKind())
	if err != nil {
		return err
	}
	for part := range slices.Chunk(items, maxItems) {
		if err := stream.Send(&systempb.MeasureItemsResponse{Items: part}); err != nil {
			return err
		}
	}
	return nil
}

func (s Server) measure(ctx context.Context, kind systempb.Kind) ([]*systempb.Item, error) {
	switch {
	case kind == systempb.Kind_KIND_IMAGE && s.Images != nil:
		return s.measureImages(ctx)
	case kind == systempb.Kind_KIND_CONTAINER && s.Images != nil:
		return s.measureContainers(ctx)
	case kind == systempb.Kind_KIND_VOLUME:
		return s.measureVolumes(ctx)
	case kind == systempb.Kind_KIND_LOG:
		return s.measureLogs(ctx)
	case kind == systempb.Kind_KIND_BUILD_CACHE && s.BuildCache != nil && s.Images != nil:
		return s.measureBuildCache(ctx)
	}
	return nil, nil
}

// measureImages returns one item for each digest, regardless of how many names it has.
func (s Server) measureImages(ctx context.Context) ([]*systempb.Item, error) {
	records, view, err := s.Images.List(ctx)
	if err != nil {
		return nil, err
	}
	byDigest := make(map[string]*systempb.Item)
	for _, record := range records {
		i := view(record)
		names := byDigest[i.GetDigest()].GetNames()
		if i.GetName() != "" {
			names = append(names, image.Familiar(i.GetName()))
		}
		layers := images.UnpackedFootprint(ctx, s.Images, record)
		size := i.GetSizeBytes() + layers.Bytes()
		maps.Copy(layers, i.GetLayerBytes())
		byDigest[i.GetDigest()] = &systempb.Item{
			Kind: systempb.Kind_KIND_IMAGE, Id: i.GetDigest(), Names: names, LayerBytes: layers,
			SizeBytes: size, CreatedAt: i.GetCreatedAt(), Labels: i.GetLabels(), Active: i.GetUsedBy() > 0,
		}
	}
	return slices.Collect(maps.Values(byDigest)), nil
}

func (s Server) measureContainers(ctx context.Context) (items []*systempb.Item, err error) {
	sizes, err := images.WritableLayers(ctx, s.Images)
	for container, size := range sizes {
		items = append(items, &systempb.Item{Kind: systempb.Kind_KIND_CONTAINER, Id: container, SizeBytes: size})
	}
	s.describeStandalone(items)
	return items, err
}

func (s Server) measureVolumes(ctx context.Context) (items []*systempb.Item, err error) {
	all, err := s.Volumes.Locations()
	if err != nil {
		return nil, fmt.Errorf("list volumes: %w", err)
	}
	dirs, unused := volumes.HiddenCopies(s.Volumes), make(map[string]bool) // a standby must not be pruned
	for _, v := range all {
		dirs[v.ID] = append(dirs[v.ID], v.Path) // an empty path has no usage
		unused[v.ID] = len(s.Volumes.Containers(v.ID)) == 0
	}
	for _, name := range slices.Sorted(maps.Keys(dirs)) {
		item := &systempb.Item{Kind: systempb.Kind_KIND_VOLUME, Id: name, Active: !unused[name]}
		for _, dir := range dirs[name] {
			size, err := treesize.Of(ctx, dir)
			if err != nil {
				return nil, err
			}
			item.SizeBytes += size
		}
		items = append(items, item)
	}
	return items, nil
}

func (s Server) measureLogs(ctx context.Context) (items []*systempb.Item, err error) {
	containers, err := tasklog.Tasks(s.StateDir)
	if err != nil {
		return nil, err
	}
	for _, container := range containers {
		size, err := treesize.Of(ctx, tasklog.TaskDir(s.StateDir, container))
		if err != nil {
			return nil, err
		}
		items = append(items, &systempb.Item{Kind: systempb.Kind_KIND_LOG, Id: container, SizeBytes: size})
	}
	s.describeStandalone(items)
	return items, nil
}

// describeStandalone completes the items of standalone containers, because the leader has no record of them.
func (s Server) describeStandalone(items []*systempb.Item) {
	if s.Standalone == nil {
		return
	}
	byID := make(map[string]*standalonepb.Container)
	for _, c := range s.Standalone.List() {
		byID[c.GetId()] = c
	}
	for _, i := range items {
		if c, ok := byID[i.GetId()]; ok {
			i.Names, i.CreatedAt = []string{c.GetName()}, c.GetCreatedAt()
			i.Active = c.GetState() != standalonepb.State_STATE_CREATED && c.GetState() != standalonepb.State_STATE_EXITED
		}
	}
}

// measureBuildCache omits the descriptions of the records, because they contain the commands of other users' builds.
func (s Server) measureBuildCache(ctx context.Context) (items []*systempb.Item, err error) {
	cache, err := s.BuildCache.ListBuildCache(ctx, &standalonepb.ListBuildCacheRequest{})
	for _, r := range cache.GetRecords() {
		layers, err := images.LeasedFootprint(ctx, s.Images, r.GetId()) // a record's lease has the record's ID
		if err != nil {
			return nil, err
		}
		items = append(items, &systempb.Item{
			Kind: systempb.Kind_KIND_BUILD_CACHE, Id: r.GetId(), SizeBytes: max(r.GetSizeBytes(), layers.Bytes()), LayerBytes: layers,
			CreatedAt: r.GetCreatedAt(), Active: r.GetInUse(), Unused: !r.GetInUse(),
		})
	}
	return items, err
}

// DeleteImage removes an image unless containers use it.
func (s Server) DeleteImage(ctx context.Context, r *systempb.DeleteImageRequest) (*systempb.DeleteImageResponse, error) {
	if s.Images == nil {
		return nil, fmt.Errorf("this node has no image store: %w", errdefs.ErrNotFound)
	}
	// Do not query the leader for the image's users. The leader sent this request, and has just checked that
	// the image is unused.
	noUsers := func(context.Context, *dispatchpb.FindImageUsersRequest) (*dispatchpb.FindImageUsersResponse, error) {
		return &dispatchpb.FindImageUsersResponse{}, nil
	}
	if _, err := s.Images.Remove(ctx, r.GetDigest(), false, noUsers); err != nil {
		return nil, err
	}
	return &systempb.DeleteImageResponse{}, nil
}
