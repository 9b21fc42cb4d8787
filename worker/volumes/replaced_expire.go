package volumes

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/volume/replaced"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
)

// runExpiry deletes replaced data when it is due, or when the disk needs its space, until ctx is done.
func (s *Store) runExpiry(ctx context.Context, log *slog.Logger) {
	for {
		var remaining []*nodepb.VolumeSnapshot
		for _, v := range s.replacedOf(s.staged(forSnapshot)) {
			if time.Now().Before(replaced.Expiry(v)) || !s.dropReplaced(v) {
				remaining = append(remaining, v)
			}
		}
		for _, v := range s.reclaim(remaining, s.pressure) {
			log.WarnContext(ctx, "deleted the data that a restore had replaced, because the disk is nearly full", "volumes", v.GetGroup(), "snapshot", v.GetName())
		}
		if !await(ctx, s.replaced, len(remaining) > 0) {
			return
		}
	}
}

// replacedOf returns the snapshots with the replaced data of volumes, newest first.
func (s *Store) replacedOf(names []string) (found []*nodepb.VolumeSnapshot) {
	for _, name := range names {
		list, _ := s.snapshots(name) // unreadable snapshots stay
		found = append(found, slices.DeleteFunc(list, func(v *nodepb.VolumeSnapshot) bool { return !replaced.IsID(v.GetId()) })...)
	}
	slices.SortStableFunc(found, func(a, b *nodepb.VolumeSnapshot) int {
		return b.GetCreatedAt().AsTime().Compare(a.GetCreatedAt().AsTime())
	})
	return found
}

// dropReplaced deletes a snapshot from its whole group, unless it is being restored. It reports whether it is gone.
func (s *Store) dropReplaced(v *nodepb.VolumeSnapshot) bool {
	if s.swap.Recover() != nil { // the journal may refer to the snapshot
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	isRestoring := func(name string) bool {
		return volume.Restoring(s.orders[name]) && s.orders[name].GetRestore().GetBackupId() == v.GetId()
	}
	if slices.ContainsFunc(v.GetGroup(), isRestoring) {
		return false
	}
	var err error
	for _, name := range v.GetGroup() {
		if dir := string(s.snapshotDir(name, v.GetId())); exists(dir) {
			err = errors.Join(err, s.trash(dir))
		}
	}
	return err == nil
}

// room returns the bytes that are available above the disk's reserve, and the part of them that replaced data leaves
// free. ok is false if the disk reports no size.
func (s *Store) room() (free, margin int64, ok bool) {
	disk, err := s.anonymous.measure(s.dir)
	reserve := disk.Reserve(s.DiskReserve)
	return disk.Available - reserve, reserve / 4, err == nil && disk.Size > 0
}

// pressure returns the bytes that replaced data must give up. A copy in progress may use the margin, because it stops at
// the reserve, and is deleted if it does not fit.
func (s *Store) pressure() int64 {
	free, margin, ok := s.room()
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !ok:
		return 0
	case len(s.locked) > 0:
		return -free
	}
	return margin - free
}

// stagingSpace returns the space check of a staging copy. Replaced data yields to it, because the node's volumes would
// otherwise have no backup for a day.
func (s *Store) stagingSpace() func(need int64) error {
	var reclaiming sync.Mutex // files are copied concurrently
	return func(need int64) error {
		if err := s.checkSpace(need); !errors.Is(err, unix.ENOSPC) {
			return err
		}
		reclaiming.Lock()
		defer reclaiming.Unlock()
		s.makeRoom(s.staged(forSnapshot), need)
		return s.checkSpace(need)
	}
}

// makeRoom deletes data that earlier restores of volumes have replaced, if only that data keeps a restore or a staging copy
// from writing need bytes.
func (s *Store) makeRoom(names []string, need int64) {
	s.reclaim(s.replacedOf(names), func() int64 {
		if free, _, ok := s.room(); ok && need > 0 {
			return need - free
		}
		return 0
	})
}

// reclaim deletes snapshots until there is no shortage, and returns them. It deletes none if all would not suffice. It
// prefers the newest one that suffices alone: after several attempts at a restore, the oldest has the original data.
func (s *Store) reclaim(list []*nodepb.VolumeSnapshot, shortage func() int64) (deleted []*nodepb.VolumeSnapshot) {
	for len(list) > 0 {
		sizes, total := make(map[string]int64), int64(0)
		for _, v := range list {
			sizes[v.GetId()] += v.GetSizeBytes()
			total += v.GetSizeBytes()
		}
		missing := shortage()
		if missing <= 0 || missing > total {
			break
		}
		next := list[max(0, slices.IndexFunc(list, func(v *nodepb.VolumeSnapshot) bool { return sizes[v.GetId()] >= missing }))]
		if s.dropReplaced(next) {
			deleted = append(deleted, next)
			s.sweep() // the next measurement must include the freed space
		}
		list = slices.DeleteFunc(slices.Clone(list), func(v *nodepb.VolumeSnapshot) bool { return v.GetId() == next.GetId() })
	}
	return deleted
}
