package system

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/api/lookup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	systempb "github.com/muster/muster/proto/system/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// maxConcurrentNodes is the number of nodes that measure disk usage concurrently.
	maxConcurrentNodes = 16
	// maxItems limits the items per response. maxItemsOfNode limits the items of one kind that a node
	// may list.
	maxItems       = 100
	maxItemsOfNode = 100_000
)

// ListItems streams the items of all nodes. A node that does not respond produces a warning.
func (s *Server) ListItems(r *systempb.ListItemsRequest, stream systempb.SystemService_ListItemsServer) error {
	st := s.Store.State()
	l := &listing{neededItems: neededItemsOf(st, s.NamedImages(st)), kinds: kindsOf(r), stream: stream}
	nodes := slices.Collect(st.Nodes())
	if r.GetNodeId() != "" {
		n, err := lookup.Node(st, r.GetNodeId())
		if err != nil {
			return err
		}
		nodes = []*clusterpb.Node{n}
	} else if err := l.sendItems(unplaced(st), nil); err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(stream.Context())
	g.SetLimit(maxConcurrentNodes)
	for _, n := range nodes {
		g.Go(func() error {
			if err := s.callNode(ctx, n, l.measure(n)); err != nil {
				return l.send(&systempb.ListItemsResponse{Warning: text.Clean(err.Error(), text.MaxObserved)})
			}
			return nil
		})
	}
	return g.Wait()
}

// kindsOf returns the kinds that r requests, without duplicates.
func kindsOf(r *systempb.ListItemsRequest) (kinds []systempb.Kind) {
	for k := systempb.Kind_KIND_IMAGE; k <= systempb.Kind_KIND_BUILD_CACHE; k++ {
		if len(r.GetKinds()) == 0 || slices.Contains(r.GetKinds(), k) {
			kinds = append(kinds, k)
		}
	}
	return kinds
}

// unplaced returns the items that are not on any node's disk: networks, and volumes not yet used.
func unplaced(st *state.State) (items []*systempb.Item) {
	for n := range st.Networks() {
		if n.GetId() != network.Ingress {
			items = append(items, &systempb.Item{Kind: systempb.Kind_KIND_NETWORK, Id: n.GetId()})
		}
	}
	for v := range st.Volumes() {
		if len(state.VolumeHolders(st, v.GetId())) == 0 {
			items = append(items, &systempb.Item{Kind: systempb.Kind_KIND_VOLUME, Id: v.GetId()})
		}
	}
	return items
}

// listing is one call of ListItems.
type listing struct {
	neededItems *neededItems
	kinds       []systempb.Kind

	mu     sync.Mutex // a stream allows one sender at a time
	stream systempb.SystemService_ListItemsServer
}

// measure queries a node once for each kind of item, and continues after a failure.
func (l *listing) measure(n *clusterpb.Node) func(context.Context, systempb.DiskServiceClient) error {
	return func(ctx context.Context, disk systempb.DiskServiceClient) (first error) {
		for _, kind := range l.kinds {
			first = cmp.Or(first, l.relay(ctx, disk, n, kind))
		}
		return first
	}
}

func (l *listing) relay(ctx context.Context, disk systempb.DiskServiceClient, n *clusterpb.Node, kind systempb.Kind) error {
	stream, err := disk.MeasureItems(ctx, &systempb.MeasureItemsRequest{Kind: kind})
	for count := 0; err == nil; {
		var r *systempb.MeasureItemsResponse
		if r, err = stream.Recv(); err != nil {
			break
		}
		if count += len(r.GetItems()); count > maxItemsOfNode {
			return fmt.Errorf("it lists more than %d items", maxItemsOfNode)
		}
		text.CleanMessage(r)
		err = l.sendItems(r.GetItems(), n)
	}
	// A node of an earlier release rejects the kind of the build cache.
	if errors.Is(err, io.EOF) || kind == systempb.Kind_KIND_BUILD_CACHE && errdefs.IsInvalidArgument(err) {
		return nil
	}
	return err
}

func (l *listing) sendItems(items []*systempb.Item, n *clusterpb.Node) error {
	items = slices.DeleteFunc(items, func(i *systempb.Item) bool { return !slices.Contains(l.kinds, i.GetKind()) })
	for _, item := range items {
		l.neededItems.complete(item, n)
	}
	for part := range slices.Chunk(items, maxItems) {
		if err := l.send(&systempb.ListItemsResponse{Items: part}); err != nil {
			return err
		}
	}
	return nil
}

func (l *listing) send(r *systempb.ListItemsResponse) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stream.Send(r)
}
