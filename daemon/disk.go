package daemon

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/muster/muster/internal/diskspace"
	"github.com/muster/muster/internal/diskwatch"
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

// storageChecks returns the checks that also apply outside a cluster. They only read results from memory.
func storageChecks(r *runtime) []trouble.Check {
	checks := []trouble.Check{
		{Name: diskspace.Check, Look: r.diskWatch.Pressure, Period: pressurePeriod, Warning: true, Cause: whypb.Cause_CAUSE_DISK_PRESSURE},
	}
	checks = append(checks, r.standalone.StorageChecks()...)
	if r.managed == nil {
		return checks
	}
	return slices.Insert(checks, 0, trouble.Check{Name: "containerd", Look: r.managed.Damage, Cause: whypb.Cause_CAUSE_CONTAINERD_DAMAGED})
}

// storageWarnings returns the current failures of the storageChecks.
func storageWarnings(ctx context.Context, r *runtime) (warnings []string) {
	for _, c := range storageChecks(r) {
		if err := c.Look(ctx); err != nil {
			warnings = append(warnings, trouble.Failure{Check: c, Err: err}.String())
		}
	}
	return warnings
}
