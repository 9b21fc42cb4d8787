package build

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/build"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/text"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// Cache lists the build cache for GET /system/df. The list is empty for a caller that may not read it, and on a node
// without a builder.
func Cache(ctx context.Context, conn grpc.ClientConnInterface) ([]build.CacheRecord, error) {
	resp, err := standalonepb.NewBuildServiceClient(conn).ListBuildCache(ctx, &standalonepb.ListBuildCacheRequest{})
	if err != nil && !errdefs.IsPermissionDenied(err) && !errdefs.IsNotImplemented(err) && !rest.IsNoManager(err) {
		return nil, err
	}
	list := []build.CacheRecord{}
	for _, r := range resp.GetRecords() {
		record := build.CacheRecord{
			ID: r.GetId(), Parents: r.GetParents(), Type: r.GetType(), Description: r.GetDescription(), InUse: r.GetInUse(),
			Shared: r.GetShared(), Size: r.GetSizeBytes(), CreatedAt: r.GetCreatedAt().AsTime(), UsageCount: int(r.GetUsageCount()),
		}
		if r.GetLastUsedAt() != nil {
			record.LastUsedAt = new(r.GetLastUsedAt().AsTime())
		}
		list = append(list, record)
	}
	return list, nil
}

func (h handlers) prune(ctx context.Context, c *rest.Call) error {
	// Accept label filters, because "docker system prune" sends them to this operation too.
	filters, err := c.Filters("until", "unused-for", "id", "parent", "type", "description", "inuse", "shared", "private", "label", "label!")
	if err != nil {
		return err
	}
	keep, errKeep := c.Int("keep-storage", 0)
	reserved, errReserved := c.Int("reserved-space", keep)
	used, errUsed := c.Int("max-used-space", 0)
	free, errFree := c.Int("min-free-space", 0)
	r := &standalonepb.PruneBuildCacheRequest{All: c.Bool("all"), ReservedBytes: int64(reserved), MaxUsedBytes: int64(used), MinFreeBytes: int64(free)}
	if err := errors.Join(errKeep, errReserved, errUsed, errFree, addFilters(r, filters)); err != nil {
		return err
	}
	resp, err := h.builds.PruneBuildCache(ctx, r)
	if err != nil {
		return err
	}
	return c.JSON(http.StatusOK, build.CachePruneReport{CachesDeleted: resp.GetRemovedIds(), SpaceReclaimed: uint64(resp.GetReclaimedBytes())})
}

// addFilters converts Docker's filters to BuildKit's.
func addFilters(r *standalonepb.PruneBuildCacheRequest, filters filter.Values) error {
	for _, key := range slices.Sorted(maps.Keys(filters)) {
		values := filters[key]
		switch {
		case key == "label" || key == "label!": // cache records have no labels; Docker prunes them regardless
		case len(values) > 1:
			return rest.Invalidf("filter %s accepts only one value", key)
		case len(values) == 0 || values[0] == "":
			r.Filters = append(r.Filters, key)
		case key == "until" || key == "unused-for":
			now := time.Now()
			until, err := flags.ParseTime(values[0], now)
			if err != nil {
				return rest.Invalidf("invalid filter %s=%s: %v", key, text.Quote(values[0]), err)
			}
			r.UnusedFor = durationpb.New(now.Sub(until))
		case key == "id":
			r.Filters = append(r.Filters, "id~="+strconv.Quote(values[0]))
		default:
			r.Filters = append(r.Filters, key+"=="+strconv.Quote(values[0]))
		}
	}
	return nil
}
