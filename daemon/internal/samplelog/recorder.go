package samplelog

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"sync"
	"time"

	"github.com/muster/muster/internal/api/samples"
	"github.com/muster/muster/internal/host/diskspace"
	"github.com/muster/muster/internal/route/routestats"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	samplespb "github.com/muster/muster/proto/samples/v1"
	systempb "github.com/muster/muster/proto/system/v1"
)

// Records are written only while more than maxFloor bytes, or more than a floorDivisor-th of the disk, are available.
const maxFloor, floorDivisor = 64 << 20, 20

// Recorder adds a record to a log each minute. All exported fields but Routes are required.
type Recorder struct {
	To       *Log
	StateDir string
	// Services returns the usage since its previous call, as [stats.Sampler.TakeMeans] does.
	Services func() (map[string]*samplespb.Series, bool)
	Tasks    iter.Seq2[*clusterpb.Task, *clusterpb.TaskStatus]
	Routes   func(context.Context) ([]routestats.Total, error)
	// Disks returns the usage of each file system, by a directory on it. The log is on that of StateDir.
	Disks   func() map[string]diskspace.Usage
	Items   systempb.DiskServiceServer
	Volumes func() ([]*clusterpb.NodeVolume, error)
	Log     *slog.Logger

	sizes    sizes
	requests requests
	// recordedAt is the end of the last record, and isFailing is true if it was not written.
	recordedAt time.Time
	isFailing  bool
}

// Run records until ctx is done, and then records the incomplete minute.
func (r *Recorder) Run(ctx context.Context) error {
	var scanning sync.WaitGroup
	defer scanning.Wait()
	scanning.Go(func() { r.scanPeriodically(ctx, r.scanVolumes) })
	scanning.Go(func() { r.scanPeriodically(ctx, r.scanContainers) })
	r.recordedAt = time.Now()
	r.requests.next(ctx, r.Routes)
	for wait.Sleep(ctx, wait.UntilTick(samples.Resolution)) {
		r.record(context.WithoutCancel(ctx))
	}
	r.record(context.WithoutCancel(ctx))
	return nil
}

// record records the time since the previous record. It waits for the next call if no task could be measured yet.
func (r *Recorder) record(ctx context.Context) {
	now := time.Now()
	services, isMeasured := r.Services()
	if !isMeasured {
		return
	}
	// The length is monotonic, so a step of the clock only moves the record.
	length := now.Sub(r.recordedAt)
	r.recordedAt = now
	rec := record{span: span{
		minute:  now.Add(-min(length, samples.Resolution) / 2).Truncate(samples.Resolution),
		seconds: uint64(max(1, length.Round(time.Second)/time.Second)),
	}}
	routes, isCounted := r.requests.next(ctx, r.Routes)
	if isCounted {
		rec.routeSeconds = rec.seconds
		rec.rows = routes
	}
	rec.rows = r.sizes.appendRows(rec.rows, services)
	disks := r.Disks()
	for dir, u := range disks {
		point := &samplespb.Point{DiskBytes: uint64(u.Size - u.Available), CapacityBytes: uint64(u.Size)}
		rec.rows = append(rec.rows, row{&samplespb.Subject{Kind: samples.Disk, Name: dir}, usageValues(point)})
	}
	r.write(ctx, rec, disks[r.StateDir])
}

var errNoSpace = errors.New("the disk is almost full")

func (r *Recorder) write(ctx context.Context, rec record, disk diskspace.Usage) {
	hasSpace := disk.Available >= min(maxFloor, disk.Size/floorDivisor)
	err := r.To.append(rec, hasSpace)
	if !hasSpace {
		err = errNoSpace
	}
	if err != nil && !r.isFailing {
		r.Log.WarnContext(ctx, "cannot write samples; keeping them in memory", "err", err)
	}
	r.isFailing = err != nil
}
