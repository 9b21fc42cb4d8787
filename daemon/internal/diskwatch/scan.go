package diskwatch

import (
	"context"
	"slices"
	"time"

	"github.com/docker/go-units"

	"github.com/muster/muster/internal/wait"
)

// A scan reads the size of every file, and changes the node's finding, which is a raft write. Scans are therefore at least
// minScanGap apart, and are repeated after scanPeriod.
const minScanGap, scanPeriod, scanTimeout = 30 * time.Second, 10 * time.Minute, 2 * time.Minute

// gapFactor is the minimum ratio of the gap after a scan to its duration. A full disk may fill again after every scan.
const gapFactor = 10

// scan names the largest user of a disk that lacks space, until ctx is done.
func (w *Watch) scan(ctx context.Context) {
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.scanDue:
		case <-again:
		}
		i := slices.IndexFunc(w.cfg.Dirs, func(dir string) bool { return w.disk(dir).space != nil })
		if i < 0 {
			continue
		}
		start := time.Now()
		w.scanDisk(ctx, w.cfg.Dirs[i])
		again = time.After(scanPeriod)
		wait.Sleep(ctx, max(minScanGap, gapFactor*time.Since(start)))
	}
}

func (w *Watch) scanDisk(ctx context.Context, dir string) {
	ctx, cancel := context.WithTimeout(ctx, scanTimeout)
	defer cancel()
	user := w.cfg.LargestUser(ctx, dir)
	w.mu.Lock()
	defer w.mu.Unlock()
	d := w.disks[dir]
	if d.space == nil {
		return
	}
	w.scans[dir] = "; " + units.BytesSize(float64(d.usage.Available)) + " of " + units.BytesSize(float64(d.usage.Size)) + " was free at the last scan"
	if user != "" && ctx.Err() == nil { // an incomplete scan has probably missed the largest
		w.scans[dir] += ", and the largest container, log or volume is " + user
	}
}
