package worker

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/volume"
)

// Volumes manages the node's volumes; volumes.Agent implements it.
type Volumes interface {
	// Held returns the node's named volumes, ordered by name.
	Held() ([]*clusterpb.NodeVolume, error)
	// Changed notifies its single reader that the result of Held may have changed.
	Changed() <-chan struct{}
	// Order sets the volume records. Each record either specifies how to create a volume, or marks the volume
	// for removal.
	Order(list []*clusterpb.Volume) error
	// Run performs the node's part of volume moves until ctx is done.
	Run(ctx context.Context) error
}

// volumeReporter reports the node's volumes to managers.
type volumeReporter struct {
	volumes Volumes // nil if the node has no volume store
	log     *slog.Logger
	changed func() // called when there is an update to report
	relist  wait.Signal
	// fence returns the node's part in a volume's lease, and fenced signals a change of it.
	fence  func(name string) *clusterpb.VolumeFence
	fenced wait.Signal
	// containerWrites is true if the state format lets a standalone volume be reported as written.
	containerWrites atomic.Bool
	// anonymous is true if the state format can mark a volume as anonymous. Without the mark, its expiry would be a loss.
	anonymous atomic.Bool

	mu            sync.Mutex
	pendingReport *dispatchpb.ReportVolumes // not reported yet
}

// list lists the volumes. An error must not be reported as an empty list, because managers would then start
// the tasks that use these volumes on other nodes, without their data.
func (r *volumeReporter) list() ([]*clusterpb.NodeVolume, error) {
	if r.volumes == nil {
		return nil, nil
	}
	list, err := r.volumes.Held()
	for _, v := range list {
		if f := r.fence(v.GetSpec().GetName()); f != nil {
			v.Fence = f
		}
		switch {
		case !v.GetStandalone():
		case !r.containerWrites.Load(): // an older manager would mistake the copy's removal for data loss
			v.UsedAt = timestamppb.New(volume.NeverWritten())
		case volume.Unwritten(v):
			v.UsedAt = nil // see volume.Untracked
		}
	}
	// Anonymous volumes come last, because the managers truncate a long list.
	named := slices.DeleteFunc(slices.Clone(list), isAnonymous)
	if !r.anonymous.Load() {
		return named, err
	}
	return append(named, slices.DeleteFunc(list, func(v *clusterpb.NodeVolume) bool { return !isAnonymous(v) })...), err
}

func isAnonymous(v *clusterpb.NodeVolume) bool { return v.GetAnonymous() != nil }

func (r *volumeReporter) run(ctx context.Context) error {
	if r.volumes == nil {
		<-ctx.Done()
		return nil
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return r.volumes.Run(ctx) })
	g.Go(func() error { return r.watch(ctx) })
	return g.Wait()
}

// relistDelay is the retry delay after listing the volumes failed.
const relistDelay = 30 * time.Second

func (r *volumeReporter) watch(ctx context.Context) error {
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.volumes.Changed():
		case <-again:
		case <-r.fenced:
		case <-r.relist:
			affected := func(v *clusterpb.NodeVolume) bool { return v.GetStandalone() || isAnonymous(v) }
			if list, err := r.list(); err == nil && !slices.ContainsFunc(list, affected) {
				continue
			}
		}
		list, err := r.list()
		if err != nil {
			r.log.WarnContext(ctx, "the node's volumes cannot be listed", "err", err)
			again = time.After(relistDelay)
			continue
		}
		r.mu.Lock()
		r.pendingReport = &dispatchpb.ReportVolumes{Volumes: list}
		r.mu.Unlock()
		r.changed()
	}
}

// take returns the pending volume report, or nil.
func (r *volumeReporter) take() *dispatchpb.ReportVolumes {
	r.mu.Lock()
	defer r.mu.Unlock()
	report := r.pendingReport
	r.pendingReport = nil
	return report
}

// order forwards the volume records to the volume store. It runs before the tasks that use these volumes are created.
func (r *volumeReporter) order(s *dispatchpb.Settings) {
	if r.volumes == nil {
		return
	}
	supported := feature.StandaloneCopies.In(s)
	if before := r.containerWrites.Swap(supported); before != supported {
		r.relist.Notify()
	}
	if marked := feature.AnonymousVolumes.In(s); r.anonymous.Swap(marked) != marked {
		r.relist.Notify()
	}
	if v, ok := r.volumes.(interface{ SetEpoch(epoch uint64) }); ok {
		v.SetEpoch(s.GetEpoch())
	}
	if v, ok := r.volumes.(interface {
		SetNetworks(list []*dispatchpb.Network)
	}); ok {
		v.SetNetworks(s.GetNetworks())
	}
	if v, ok := r.volumes.(interface{ Rehearse() }); ok && s.GetRehearsalStartedAt() != nil {
		v.Rehearse()
	}
	if err := r.volumes.Order(s.GetVolumes()); err != nil {
		r.log.Warn("the volume records cannot be applied", "err", err)
	}
}
