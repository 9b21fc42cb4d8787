package daemon

import (
	"context"
	"strings"

	"github.com/docker/go-units"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/host/diskspace"
	systempb "github.com/muster/muster/proto/system/v1"
	"github.com/muster/muster/worker/tasklog"
	"github.com/muster/muster/worker/volumes"
)

// largestDiskUser describes the largest container, log or volume on the file system of dir, or returns "".
func (r *runtime) largestDiskUser(ctx context.Context, dir string) string {
	found := &largestItem{ctx: func() context.Context { return ctx }}
	for kind, kindDir := range map[systempb.Kind]string{
		systempb.Kind_KIND_CONTAINER: r.cfg.containerdDir(), systempb.Kind_KIND_VOLUME: volumes.Dir(r.cfg.StateDir), systempb.Kind_KIND_LOG: tasklog.Dir(r.cfg.StateDir),
	} {
		if kindDir != "" && diskspace.OnSameDevice(kindDir, dir) {
			// After an error, the other kinds may still have the answer.
			_ = r.disk().MeasureItems(&systempb.MeasureItemsRequest{Kind: kind}, found) //nolint:contextcheck // the stream has the context
		}
	}
	return describeDiskUser(found.item, func(id string) string { return r.victim(ctx, id).String() })
}

// describeDiskUser names an item with its size. container names the task or the standalone container with an ID.
func describeDiskUser(item *systempb.Item, container func(id string) string) string {
	size := " (" + units.BytesSize(float64(item.GetSizeBytes())) + ")"
	switch kind := item.GetKind(); {
	case item.GetSizeBytes() == 0:
		return ""
	case kind == systempb.Kind_KIND_LOG:
		return "the log of " + container(item.GetId()) + size
	case kind == systempb.Kind_KIND_CONTAINER:
		return container(item.GetId()) + size
	}
	if task, _, isAnonymous := strings.Cut(item.GetId(), "/"); isAnonymous {
		return "an anonymous volume of " + container(task) + size
	}
	return "volume " + item.GetId() + size
}

// largestItem is a stream that keeps only the largest item.
type largestItem struct {
	grpc.ServerStream
	ctx  func() context.Context
	item *systempb.Item
}

// Context implements grpc.ServerStream.
func (l *largestItem) Context() context.Context { return l.ctx() }

// Send implements systempb.DiskService_MeasureItemsServer.
func (l *largestItem) Send(r *systempb.MeasureItemsResponse) error {
	for _, item := range r.GetItems() {
		if item.GetSizeBytes() > l.item.GetSizeBytes() {
			l.item = item
		}
	}
	return nil
}
