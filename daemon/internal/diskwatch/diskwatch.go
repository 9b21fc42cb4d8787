// Package diskwatch detects a nearly full disk, starts the cleanup of caches, and keeps the node's databases writable
// on a full disk. It runs with or without a cluster. See DESIGN.md.
package diskwatch

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/bits"
	"slices"
	"sync"
	"time"

	"github.com/docker/go-units"

	"github.com/muster/muster/internal/host/diskspace"
	"github.com/muster/muster/internal/wait"
)

const (
	// period is the interval between measurements.
	period = 5 * time.Second
	// reclaimPeriod is how often the cleanup is repeated while the disk stays nearly full.
	reclaimPeriod = 5 * time.Minute
	// minSpare is the least free space, in bytes, of which a part is spare.
	minSpare = 16 << 20
)

// Config configures a Watch.
type Config struct {
	// Dirs are the directories whose file systems are watched, the state directory first. They need not exist.
	Dirs []string
	// CacheDir is the element of Dirs in which Reclaim frees space.
	CacheDir string
	// Reserve is the number of available bytes below which a disk is nearly full. 0 selects the default.
	Reserve int64
	// Databases are the files that must be able to grow on a full disk. They need not exist.
	Databases []string
	// Measure is [diskspace.Measure], except in tests.
	Measure func(dir string) (diskspace.Usage, error)
	// Reclaim removes cached data.
	Reclaim func(context.Context)
	// LargestUser describes the largest container, log or volume on the file system of a directory, or returns "". It may be nil.
	LargestUser func(ctx context.Context, dir string) string
	Log         *slog.Logger
}

// Watch measures the disks periodically. Its other methods return the last result, so a hung disk does not block them.
type Watch struct {
	cfg                 Config
	reclaimDue, scanDue wait.Signal

	mu    sync.Mutex
	disks map[string]disk // by directory
	// scans has the result of the last scan of each directory that lacks space.
	scans map[string]string
}

// disk is the state of a file system. An error is nil unless that resource is low.
type disk struct {
	usage         diskspace.Usage
	space, inodes error
	// spare is the result of [Watch.Spare].
	spare int64
}

func (d disk) pressure() error { return cmp.Or(d.space, d.inodes) }

// next returns the state after a measurement.
func (d disk) next(dir string, u diskspace.Usage, configured int64) disk {
	bytes, inodes := u.Reserve(configured), u.InodeReserve()
	low := fmt.Errorf("the free space of %s fell below %s", dir, units.BytesSize(float64(bytes)))
	if bytes > u.Size {
		low = fmt.Errorf("%w, which is more than the whole disk: lower the daemon's --disk-reserve", low)
	}
	return disk{
		usage:  u,
		spare:  spareAfter(d.spare, u.Available-bytes-bytes/2),
		space:  latch(d.space, u.Available, bytes, low),
		inodes: latch(d.inodes, u.FreeInodes, inodes, fmt.Errorf("the free inodes of %s fell below %d", dir, inodes)),
	}
}

// spareAfter returns a power of two that is at most half of the free bytes. It keeps the earlier value while that is
// roughly right, because every change is a raft write.
func spareAfter(before, free int64) int64 {
	switch {
	case free < minSpare:
		return 0
	case free >= before+before/2 && free < 6*before:
		return before
	}
	return 1 << (bits.Len64(uint64(free)) - 2)
}

// latch raises a report when free falls below the reserve. It then keeps the same report until free exceeds the reserve
// by a quarter, because every change is a raft write.
func latch(raised error, free, reserve int64, report error) error {
	switch {
	case free < reserve:
		return cmp.Or(raised, report)
	case free-reserve < reserve/4:
		return raised
	}
	return nil
}

// New returns a watch that does nothing until Run is called.
func New(cfg Config) *Watch {
	return &Watch{cfg: cfg, reclaimDue: wait.NewSignal(), scanDue: wait.NewSignal(), disks: make(map[string]disk), scans: make(map[string]string)}
}

// Pressure returns an error while a disk is nearly full.
func (w *Watch) Pressure(context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, dir := range w.cfg.Dirs {
		if err := w.disks[dir].pressure(); err != nil {
			return fmt.Errorf("%w%s", err, w.scans[dir])
		}
	}
	return nil
}

// Usage returns the usage of the state directory's file system.
func (w *Watch) Usage() diskspace.Usage { return w.disk(w.cfg.Dirs[0]).usage }

// Disks returns the usage of each file system, by the first of the watched directories on it. Unlike the other methods,
// it accesses the disks.
func (w *Watch) Disks() map[string]diskspace.Usage {
	disks := make(map[string]diskspace.Usage)
	for i, dir := range w.cfg.Dirs {
		isRepeated := slices.ContainsFunc(w.cfg.Dirs[:i], func(other string) bool { return diskspace.OnSameDevice(dir, other) })
		if u := w.disk(dir).usage; u.Size > 0 && !isRepeated {
			disks[dir] = u
		}
	}
	return disks
}

// Spare returns the number of bytes that optional data may take in CacheDir, well before the disk is nearly full.
func (w *Watch) Spare() int64 { return w.disk(w.cfg.CacheDir).spare }

func (w *Watch) disk(dir string) disk {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.disks[dir]
}

// Run watches the disks until ctx is done.
func (w *Watch) Run(ctx context.Context) error {
	var reclaimer sync.WaitGroup
	defer reclaimer.Wait()
	reclaimer.Go(func() { w.reclaim(ctx) })
	if w.cfg.LargestUser != nil {
		reclaimer.Go(func() { w.scan(ctx) })
	}
	for {
		before := w.Pressure(ctx)
		for _, dir := range w.cfg.Dirs {
			w.measure(dir)
		}
		if err := w.Pressure(ctx); err != nil && before == nil {
			w.cfg.Log.WarnContext(ctx, "the disk is nearly full", "err", err)
		}
		for _, path := range w.cfg.Databases {
			_ = preallocate(path) // best effort: the disk may be full, or may not support it
		}
		if !wait.Sleep(ctx, wait.UntilTick(period)) {
			return nil
		}
	}
}

// measure updates the state of a directory's disk. A directory that cannot be measured is not nearly full.
func (w *Watch) measure(dir string) {
	before, now := w.disk(dir), disk{}
	if u, err := w.cfg.Measure(dir); err == nil {
		now = before.next(dir, u, w.cfg.Reserve)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.disks[dir] = now
	hasFilled := now.usage.Available == 0 && before.usage.Available > 0
	if now.space == nil {
		delete(w.scans, dir)
	} else if before.space == nil || hasFilled {
		w.scanDue.Notify()
	}
	if dir == w.cfg.CacheDir && before.pressure() == nil && now.pressure() != nil {
		w.reclaimDue.Notify()
	}
}

// reclaim runs the cleanups. It has its own goroutine, so that a slow cleanup does not delay measurements.
func (w *Watch) reclaim(ctx context.Context) {
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.reclaimDue:
		case <-again:
		}
		if w.disk(w.cfg.CacheDir).pressure() != nil {
			w.cfg.Reclaim(ctx)
			again = time.After(reclaimPeriod)
		}
	}
}
