package catalog

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/filter"
	containerspb "github.com/muster/muster/proto/containers/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	systempb "github.com/muster/muster/proto/system/v1"
)

// Items lists and prunes objects such as images, networks and volumes on a node that is not in a cluster. In a cluster,
// SystemService provides these operations.
type Items struct{ Conn grpc.ClientConnInterface }

// List returns the node's items of the given kinds.
func (s Items) List(ctx context.Context, kinds []systempb.Kind) (items []*systempb.Item, err error) {
	for _, kind := range kinds {
		measured, err := s.measure(ctx, kind)
		if err != nil {
			return nil, err
		}
		items = append(items, measured...)
	}
	containers, err := client.ListContainers(ctx, containerspb.NewContainerServiceClient(s.Conn), false)
	if err != nil {
		return nil, err
	}
	volumes, err := NewVolumes(s.Conn).List(ctx)
	if err != nil {
		return nil, err
	}
	for _, i := range items {
		complete(i, containers, volumes)
	}
	if !slices.Contains(kinds, systempb.Kind_KIND_NETWORK) {
		return items, nil
	}
	networks, err := NewNetworks(s.Conn).List(ctx)
	for _, n := range networks {
		items = append(items, networkItem(n, containers))
	}
	return items, err
}

// complete fills in the fields of an item that MeasureItems omits.
func complete(i *systempb.Item, containers []*containerspb.Container, volumes []Volume) {
	switch i.GetKind() {
	case systempb.Kind_KIND_IMAGE:
		i.Unused = !i.GetActive()
	case systempb.Kind_KIND_VOLUME:
		if at := slices.IndexFunc(volumes, func(v Volume) bool { return v.Name() == i.GetId() }); at >= 0 {
			v := volumes[at]
			i.Names, i.Labels, i.CreatedAt, i.Unused = []string{v.Name()}, v.Local.GetSpec().GetLabels(), v.Local.GetCreatedAt(), v.Unused()
		}
	default: // a daemon of an earlier release does not describe its containers
		if at := slices.IndexFunc(containers, func(c *containerspb.Container) bool { return c.GetStandalone().GetId() == i.GetId() }); at >= 0 {
			c := containers[at].GetStandalone()
			i.Names, i.CreatedAt = []string{c.GetName()}, c.GetCreatedAt()
			i.Active = c.GetState() != standalonepb.State_STATE_CREATED && c.GetState() != standalonepb.State_STATE_EXITED
		}
	}
}

// networkItem converts a network to an item. A network counts as used even if only a stopped container is connected
// to the network, because that container could not start again without the network.
func networkItem(n Network, containers []*containerspb.Container) *systempb.Item {
	needed := slices.ContainsFunc(containers, func(c *containerspb.Container) bool {
		return slices.ContainsFunc(c.GetStandalone().GetSpec().GetEndpoints(), func(e *standalonepb.EndpointSpec) bool {
			return e.GetNetwork() == n.Name() || strings.HasPrefix(n.ID(), e.GetNetwork())
		})
	})
	return &systempb.Item{
		Kind: systempb.Kind_KIND_NETWORK, Id: n.ID(), Names: []string{n.Name()}, Labels: n.GetNetwork().GetSpec().GetLabels(),
		CreatedAt: n.GetNetwork().GetCreatedAt(), Active: n.GetTasks() > 0, Unused: !needed && filter.UnusedNetwork(n.NetworkView),
	}
}

// Prune removes an image, a network or a volume, unless it is in use.
func (s Items) Prune(ctx context.Context, r *systempb.PruneItemRequest) (err error) {
	switch r.GetKind() {
	case systempb.Kind_KIND_IMAGE:
		_, err = controlpb.NewImageServiceClient(s.Conn).RemoveImage(ctx, &controlpb.RemoveImageRequest{Image: r.GetId(), UntaggedOnly: !r.GetTagged()})
	case systempb.Kind_KIND_NETWORK:
		err = NewNetworks(s.Conn).Remove(ctx, r.GetId())
	default:
		err = NewVolumes(s.Conn).removeLocal(ctx, r.GetId())
	}
	return err
}

// VolumeSizes returns the sizes of the volumes on the node's disk, by name. It also works in a cluster. The result is
// empty if the caller is not allowed to manage the node.
func (s Items) VolumeSizes(ctx context.Context) (map[string]int64, error) {
	items, err := s.measure(ctx, systempb.Kind_KIND_VOLUME)
	sizes := make(map[string]int64)
	for _, i := range items {
		sizes[i.GetId()] = i.GetSizeBytes()
	}
	if inaccessible(err) {
		return sizes, nil
	}
	return sizes, err
}

// measure returns the items of a kind on the node's disk, with their sizes.
func (s Items) measure(ctx context.Context, kind systempb.Kind) (items []*systempb.Item, err error) {
	stream, err := standalonepb.NewStorageServiceClient(s.Conn).MeasureItems(ctx, &systempb.MeasureItemsRequest{Kind: kind})
	for err == nil {
		var r *systempb.MeasureItemsResponse
		r, err = stream.Recv()
		items = append(items, r.GetItems()...)
	}
	if errors.Is(err, io.EOF) {
		return items, nil
	}
	return nil, err
}
