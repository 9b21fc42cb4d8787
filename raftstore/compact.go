package raftstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// compactor limits the size of the log in bytes and applies the snapshot settings of the cluster spec. Raft's
// own compaction is not enough: it counts entries, not bytes, and runs only every few minutes.
type compactor struct {
	raft   *raft.Raft
	config *reloader
	log    *measuredLog
	fsm    *FSM
	disk   *disk
	logger *slog.Logger

	keep     int    // bytes of entries retained after a snapshot
	trailing uint64 // maximum number of retained entries
	due      int    // log size in bytes that triggers a snapshot

	threshold uint64 // entries between snapshots if the spec sets no interval
	taken     uint64 // index of the newest known snapshot
}

// run compacts the log whenever it has grown too large, until ctx is done.
func (c *compactor) run(ctx context.Context) {
	retry := wait.Jittered(time.Second, time.Minute)
	c.due = 2 * c.keep
	settings := c.fsm.SubscribeTo(func(r state.Ref) bool { return r.Kind == state.KindCluster })
	defer settings.Close()
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.log.grown:
		case <-settings.C:
			settings.Take()
		}
		for {
			err := c.step()
			if err == nil {
				retry.Reset()
				break
			}
			d := retry.Next()
			c.logger.WarnContext(ctx, "failed to compact the raft log, will retry", "in", d, "err", err)
			if !wait.Sleep(ctx, d) {
				return
			}
		}
	}
}

// step takes a snapshot if one is due.
func (c *compactor) step() error {
	now := c.fsm.State()
	if err := c.configure(now.Cluster().GetSpec()); err != nil {
		return err
	}
	if c.log.bytes() <= c.due && !c.intervalPassed(now) {
		return nil
	}
	if err := c.raft.Snapshot().Error(); err != nil {
		return fmt.Errorf("take a snapshot: %w", err)
	}
	metas, err := c.disk.snapshots.List()
	if err != nil || len(metas) == 0 {
		return errors.Join(err, errors.New("the new snapshot is missing"))
	}
	// Let the log grow by at least the size of this snapshot before taking the next one. Snapshots then never
	// write more bytes to disk than the log does.
	c.due = c.log.bytes() + max(c.keep, int(metas[0].Size))
	return nil
}

// intervalPassed reports whether the spec sets an interval and that many entries have been applied
// since the newest snapshot.
func (c *compactor) intervalPassed(now *state.State) bool {
	interval := now.Cluster().GetSpec().GetSnapshotInterval()
	if interval == 0 || now.Index < c.taken+interval {
		return false
	}
	if metas, err := c.disk.snapshots.List(); err == nil && len(metas) > 0 {
		c.taken = metas[0].Index
	}
	return now.Index >= c.taken+interval
}

// configure sets the snapshot threshold and the number of entries and snapshots to retain. The
// settings also apply to snapshots that raft triggers.
func (c *compactor) configure(settings *clusterpb.ClusterSpec) error {
	if files := c.disk.files; files != nil {
		files.Snapshots.Retain(1 + int(spec.MaxSnapshots(settings)))
	}
	return c.config.change(func(rc *raft.ReloadableConfig) {
		rc.TrailingLogs = c.log.newest(c.keep, cmp.Or(settings.GetSlowFollowerEntries(), c.trailing))
		rc.SnapshotThreshold = cmp.Or(settings.GetSnapshotInterval(), c.threshold)
	})
}
