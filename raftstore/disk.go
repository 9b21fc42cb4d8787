package raftstore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storage"
)

// disk is where a member keeps its log, its vote and its snapshots.
type disk struct {
	dir       string       // empty for in-memory storage
	files     *storage.Dir // nil for in-memory storage
	log       raft.LogStore
	stable    raft.StableStore
	snapshots raft.SnapshotStore
	close     func() error
}

// Reseal implements Store.Files.
func (d *disk) Reseal() error { return d.files.Reseal() }

// Path returns the directory, in which the manager also keeps its files that are not replicated.
func (d *disk) Path() string { return d.dir }

// Memory is the in-memory storage of a member without a directory.
type Memory struct {
	Log       *raft.InmemStore // also stores the vote
	Snapshots raft.SnapshotStore
}

// NewMemory returns empty in-memory storage for a member.
func NewMemory() *Memory {
	return &Memory{Log: raft.NewInmemStore(), Snapshots: &memorySnapshots{latest: raft.NewInmemSnapshotStore()}}
}

// Wipe removes all of a member's data from its directory or memory. The store must be closed.
func (c *Config) Wipe() error {
	if c.Memory != nil {
		*c.Memory = *NewMemory()
	}
	if c.Dir == "" {
		return nil
	}
	return os.RemoveAll(c.Dir)
}

func openDisk(ctx context.Context, c Config, log hclog.Logger) (*disk, error) {
	if c.Dir == "" {
		mem := c.Memory
		if mem == nil {
			mem = NewMemory()
		}
		return c.wrap(&disk{log: mem.Log, stable: mem.Log, snapshots: mem.Snapshots, close: func() error { return nil }}), nil
	}
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("open %s: %w", c.Dir, err)
	}
	d := &disk{dir: c.Dir}
	files, err := storage.Open(c.Dir, c.Keys, log)
	if err != nil {
		return nil, d.openError(err)
	}
	d.files, d.log, d.stable, d.snapshots, d.close = files, &recentLog{LogStore: files.Log}, files.Log, files.Snapshots, files.Log.Close
	return c.wrap(d), nil
}

func (c *Config) wrap(d *disk) *disk {
	if c.WrapLog != nil {
		d.log = c.WrapLog(d.log)
	}
	if c.WrapStable != nil {
		d.stable = c.WrapStable(d.stable)
	}
	return d
}

func (d *disk) openError(err error) error {
	switch {
	case errdefs.IsFailedPrecondition(err):
		return fmt.Errorf("another daemon uses the raft directory %s: %w", d.dir, errdefs.ErrFailedPrecondition)
	case errdefs.IsDataLoss(err):
		return d.damaged(err)
	}
	return fmt.Errorf("open the raft directory: %w", err)
}

// damaged adds recovery instructions to an error about unreadable state.
func (d *disk) damaged(err error) error {
	if newer, ok := errors.AsType[*format.UnreadableError](err); ok {
		return newer // the state is intact: do not advise removing it
	}
	// The state is also intact if the disk rejects writes. Raft does not wrap a write error, so the error must
	// be matched by its text.
	for _, errno := range []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS} {
		if strings.Contains(err.Error(), errno.Error()) {
			return fmt.Errorf("cannot write to %s (free some space or make it writable, but delete nothing in it): %w", d.dir, err)
		}
	}
	if !errdefs.IsDataLoss(err) {
		err = fmt.Errorf("%w: %w", err, errdefs.ErrDataLoss)
	}
	return fmt.Errorf("the raft state in %s cannot be used (delete it and the identity directory next to it; "+
		`then run "muster node rm --force" on another manager and join again; if there is no other manager, restore a backup): %w`, d.dir, err)
}

// checkSnapshots returns an error for each snapshot that cannot be restored. Raft itself reports only that no snapshot
// could be restored, without the reasons.
func (d *disk) checkSnapshots() error {
	metas, err := d.snapshots.List()
	errs := []error{err}
	for _, m := range metas {
		_, from, err := d.snapshots.Open(m.ID)
		if err == nil {
			_, err = state.ReadSnapshot(from)
			err = errors.Join(err, from.Close())
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("snapshot %s: %w", m.ID, err))
		}
	}
	return errors.Join(errs...)
}
