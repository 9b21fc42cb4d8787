package samplelog

import (
	"context"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/internal/api/samples"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	samplespb "github.com/muster/muster/proto/samples/v1"
	systempb "github.com/muster/muster/proto/system/v1"
	"github.com/muster/muster/proto/volume"
)

const (
	// scanLead is how long before a record a scan starts.
	scanLead = 10 * time.Second
	// The delay after a scan is quietFactor times its duration. It is changeFactor times its duration once the used space
	// has changed by maxChange bytes, or by a changeDivisor-th of the disks.
	quietFactor, changeFactor = 10_000, 100
	maxChange, changeDivisor  = 64 << 20, 200
)

// sizes holds the results of the last scans.
type sizes struct {
	mu      sync.Mutex
	volumes []row
	// anonymous has the sizes of the services' anonymous volumes, and containers those of their writable layers and logs.
	anonymous, containers serviceSizes
}

// serviceSizes has numbers of bytes by service ID.
type serviceSizes map[string]uint64

// appendRows appends the volumes, and the services with their sizes. It modifies services.
func (s *sizes) appendRows(rows []row, services map[string]*samplespb.Series) []row {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, series := range services {
		p := series.GetPoints()[0]
		p.DiskBytes = s.anonymous[id] + s.containers[id]
		rows = append(rows, row{series.GetSubject(), usageValues(p)})
	}
	return append(rows, s.volumes...)
}

// scanPeriodically repeats a scan at most once a minute, until ctx is done. A scan reads the size of every file.
func (r *Recorder) scanPeriodically(ctx context.Context, scan func(context.Context)) {
	var last lastScan
	for wait.Sleep(ctx, untilScan()) {
		var used, size int64
		for _, u := range r.Disks() {
			used += u.Size - u.Available
			size += u.Size
		}
		if start := time.Now(); last.isDue(start, used, size) {
			scan(ctx)
			last = lastScan{at: start, took: time.Since(start), used: used}
		}
	}
}

func untilScan() time.Duration {
	d := wait.UntilTick(samples.Resolution) - scanLead
	if d <= 0 {
		d += samples.Resolution
	}
	return d
}

type lastScan struct {
	at   time.Time
	took time.Duration
	used int64
}

func (s lastScan) isDue(now time.Time, used, size int64) bool {
	factor := time.Duration(quietFactor)
	if max(used-s.used, s.used-used) > min(maxChange, size/changeDivisor) {
		factor = changeFactor
	}
	return now.Sub(s.at) >= factor*s.took
}

func (r *Recorder) scanVolumes(ctx context.Context) {
	held, _ := r.Volumes() // after an error, MeasureItems finds no volumes either
	byName := make(map[string]*clusterpb.NodeVolume, len(held))
	for _, v := range held {
		byName[v.GetSpec().GetName()] = v
	}
	var rows []row
	var anonymous []*systempb.Item
	for _, item := range r.measure(ctx, systempb.Kind_KIND_VOLUME) {
		switch v := byName[item.GetId()]; {
		case strings.Contains(item.GetId(), "/"):
			anonymous = append(anonymous, item)
		case v == nil: // the node has only a standby
			rows = append(rows, sizeRow(&samplespb.Subject{Kind: samples.Volume, Name: item.GetId()}, item))
		case !volume.IsExternal(v.GetSpec()):
			rows = append(rows, sizeRow(samples.VolumeSubject(v), item))
		}
	}
	byService := r.sumByService(anonymous)
	r.sizes.mu.Lock()
	defer r.sizes.mu.Unlock()
	r.sizes.volumes, r.sizes.anonymous = rows, byService
}

func sizeRow(s *samplespb.Subject, item *systempb.Item) row {
	return row{s, usageValues(&samplespb.Point{DiskBytes: uint64(item.GetSizeBytes())})}
}

func (r *Recorder) scanContainers(ctx context.Context) {
	byService := r.sumByService(append(r.measure(ctx, systempb.Kind_KIND_CONTAINER), r.measure(ctx, systempb.Kind_KIND_LOG)...))
	r.sizes.mu.Lock()
	defer r.sizes.mu.Unlock()
	r.sizes.containers = byService
}

// sumByService sums items whose IDs start with that of a task.
func (r *Recorder) sumByService(items []*systempb.Item) serviceSizes {
	byTask := make(map[string]uint64)
	for _, item := range items {
		container, _, _ := strings.Cut(item.GetId(), "/")
		byTask[pod.TaskID(container)] += uint64(item.GetSizeBytes())
	}
	byService := make(serviceSizes)
	for t := range r.Tasks {
		byService[t.GetServiceId()] += byTask[t.GetId()]
	}
	return byService
}

// measure returns no items after an error, so their sizes are missing until the next scan.
func (r *Recorder) measure(ctx context.Context, kind systempb.Kind) []*systempb.Item {
	found := &itemStream{ctx: func() context.Context { return ctx }}
	if err := r.Items.MeasureItems(&systempb.MeasureItemsRequest{Kind: kind}, found); err != nil && ctx.Err() == nil {
		r.Log.DebugContext(ctx, "cannot measure disk usage", "kind", kind, "err", err)
	}
	return found.items
}

// itemStream is a stream that keeps its items.
type itemStream struct {
	grpc.ServerStream
	ctx   func() context.Context
	items []*systempb.Item
}

// Context implements grpc.ServerStream.
func (s *itemStream) Context() context.Context { return s.ctx() }

// Send implements systempb.DiskService_MeasureItemsServer.
func (s *itemStream) Send(r *systempb.MeasureItemsResponse) error {
	s.items = append(s.items, r.GetItems()...)
	return nil
}
