package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/moby/buildkit/client"
	"github.com/moby/buildkit/solver"
	"github.com/moby/buildkit/util/imageutil"
	"github.com/moby/buildkit/worker"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/internal/host/diskspace"
	"github.com/muster/muster/internal/image/buildconfig"
	"github.com/muster/muster/internal/text"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

const (
	// maxCacheAge is how long an unused record is kept.
	maxCacheAge = 60 * 24 * time.Hour
	// maxDescription limits the description of a record, which can contain a complete script.
	maxDescription = 256
)

// gcPolicy removes old records, and then removes the least recently used records until the cache's size is within its
// limit and twice the disk's reserve is available. All builders share the disk, so that also limits their sum.
func gcPolicy(cfg buildconfig.Config, disk diskspace.Usage) []client.PruneInfo {
	free := 2*disk.Reserve(cfg.DiskReserve) + disk.Withheld // BuildKit counts withheld blocks as free
	return []client.PruneInfo{
		{All: true, KeepDuration: maxCacheAge},
		{MaxUsedSpace: cfg.CacheBytes, MinFreeSpace: free},
		{All: true, MaxUsedSpace: cfg.CacheBytes, MinFreeSpace: free},
	}
}

// cacheService implements the cache methods of BuildService for the daemon.
type cacheService struct {
	standalonepb.UnimplementedBuildServiceServer
	worker  worker.Worker
	results solver.CacheManager
}

// ListBuildCache lists the records of the cache.
func (c *cacheService) ListBuildCache(ctx context.Context, _ *standalonepb.ListBuildCacheRequest) (*standalonepb.ListBuildCacheResponse, error) {
	records, err := c.worker.DiskUsage(ctx, client.DiskUsageInfo{})
	resp := &standalonepb.ListBuildCacheResponse{}
	for _, r := range records {
		record := &standalonepb.BuildCacheRecord{
			Id: r.ID, Parents: r.Parents, Type: string(r.RecordType), Description: text.Clean(r.Description, maxDescription), InUse: r.InUse,
			Shared: r.Shared, SizeBytes: r.Size, CreatedAt: timestamppb.New(r.CreatedAt), UsageCount: int64(r.UsageCount),
		}
		if r.LastUsedAt != nil {
			record.LastUsedAt = timestamppb.New(*r.LastUsedAt)
		}
		resp.Records = append(resp.Records, record)
	}
	return resp, err
}

// PruneBuildCache removes the selected records.
func (c *cacheService) PruneBuildCache(ctx context.Context, r *standalonepb.PruneBuildCacheRequest) (*standalonepb.PruneBuildCacheResponse, error) {
	rule := client.PruneInfo{
		All: r.GetAll(), KeepDuration: r.GetUnusedFor().AsDuration(),
		ReservedSpace: r.GetReservedBytes(), MaxUsedSpace: r.GetMaxUsedBytes(), MinFreeSpace: r.GetMinFreeBytes(),
	}
	if len(r.GetFilters()) > 0 {
		rule.Filter = []string{strings.Join(r.GetFilters(), ",")}
	}
	return c.prune(ctx, rule)
}

func (c *cacheService) prune(ctx context.Context, rules ...client.PruneInfo) (*standalonepb.PruneBuildCacheResponse, error) {
	removed, done := make(chan client.UsageInfo), make(chan error, 1)
	go func() {
		defer close(removed)
		done <- c.worker.Prune(ctx, removed, rules...)
	}()
	resp := &standalonepb.PruneBuildCacheResponse{}
	for r := range removed {
		resp.RemovedIds = append(resp.RemovedIds, r.ID)
		resp.ReclaimedBytes += r.Size
	}
	return resp, errors.Join(<-done, c.results.ReleaseUnreferenced(ctx))
}

// save trims the cache and writes its records to a file, which the daemon reads until the builder starts again. The
// trim is needed because BuildKit delays its own garbage collection, which may not have run since the last build.
func (c *cacheService) save(ctx context.Context, path string) error {
	imageutil.CancelCacheLeases()
	if _, err := c.prune(ctx, c.worker.GCPolicy()...); err != nil {
		return err
	}
	usage, err := c.ListBuildCache(ctx, nil)
	if err != nil {
		return err
	}
	for _, r := range usage.GetRecords() {
		r.InUse = false // all builds have ended, but a canceled build may not have released the record yet
	}
	data, err := proto.Marshal(usage)
	if err != nil {
		return err
	}
	return atomicfile.Write(path, data)
}
