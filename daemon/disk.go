package daemon

import (
	"context"
	"path/filepath"
	"time"

	"github.com/muster/muster/daemon/internal/diskwatch"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/host/diskspace"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/tasklog"
	"github.com/muster/muster/worker/trouble"
	"github.com/muster/muster/worker/volumes"
)

// pressurePeriod is how often the node reads the result of the disk watch.
const pressurePeriod = 2 * time.Second

// newDiskWatch watches the state directory, and the subdirectories that may have their own disks.
func newDiskWatch(r *runtime) *diskwatch.Watch {
	dir := r.cfg.StateDir
	cfg := diskwatch.Config{
		Dirs: []string{dir, volumes.Dir(dir), tasklog.Dir(dir), filepath.Join(dir, "raft")}, CacheDir: dir,
		Databases: []string{filepath.Join(dir, "raft", "raft.db"), filepath.Join(dir, "worker", "tasks.db")},
		Reserve:   r.cfg.DiskReserve, Measure: diskspace.Measure, Log: r.log.With("part", "disk"),
		LargestUser: r.largestDiskUser,
		Reclaim: func(ctx context.Context) {
			images.Reclaim(r.images)
			r.builder.Reclaim(ctx)
		},
	}
	if r.managed != nil {
		cfg.CacheDir = filepath.Join(dir, "containerd")
		cfg.Dirs = append(cfg.Dirs, cfg.CacheDir)
	}
	return diskwatch.New(cfg)
}

// storageChecks returns the checks of the state directory that only read results from memory.
func (r *runtime) storageChecks() (checks []trouble.Check) {
	if r.managed != nil {
		checks = append(checks, trouble.Check{Name: "containerd", Look: r.managed.Damage, Cause: whypb.Cause_CAUSE_CONTAINERD_DAMAGED, Before: trouble.Status})
	}
	return append(checks, trouble.Check{
		Name: diskspace.Check, Look: r.checkSpace, Period: pressurePeriod, Warning: true, Cause: whypb.Cause_CAUSE_DISK_PRESSURE, Before: trouble.Status,
	})
}

// checkSpace reports a nearly full disk. A full disk gets the same code as a failed write, so both are one finding.
func (r *runtime) checkSpace(ctx context.Context) error {
	err, u := r.diskWatch.Pressure(ctx), r.diskWatch.Usage()
	if err != nil && (u.Size > 0 && u.Available == 0 || u.Inodes > 0 && u.FreeInodes == 0) {
		return &finding.Error{Cause: whypb.Cause_CAUSE_DISK_FULL, Text: err.Error()}
	}
	return err
}
