package volumes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/host/diskspace"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/worker/volumes/internal/delta"
)

// These directories contain a subdirectory for each volume that the node sends, with the index of the blocks it has sent.
const (
	moveIndexDir    = ".move-index"
	standbyIndexDir = ".standby-index"
)

func (s *Store) standbyIndex(name string) string { return filepath.Join(s.dir, standbyIndexDir, name) }

// sendChanges writes the blocks of src.Dir that differ from the base version. live specifies that tasks may be writing
// to the directory.
func (s *Store) sendChanges(ctx context.Context, w io.Writer, src delta.Source, base string, live bool) error {
	if src.Sync == nil {
		src.Sync = s.Kernel.Sync
	}
	src.CheckSpace = s.checkIndexSpace
	src.Keyed = delta.AcceptsKeyed(ctx)
	if !live || stampsMappedWrites(src.Dir) {
		src.Settled = time.Now().Add(-timeResolution)
	}
	// Sync first, so that all pages are clean. A write through mmap(2) changes a file's timestamp only if the page was
	// clean.
	if live {
		if err := s.Kernel.Sync(src.Dir); err != nil {
			return err
		}
	}
	return src.Send(ctx, w, base)
}

// checkIndexSpace lets an index use all but a tenth of the reserve, because a nearly full disk is a common reason to move.
func (s *Store) checkIndexSpace(need int64) error {
	disk, err := diskspace.Measure(s.dir)
	if err == nil && disk.Size > 0 && disk.Available-need < disk.Reserve(s.DiskReserve)/10 {
		return fmt.Errorf("the source's disk is too full for a block index: %w", unix.ENOSPC)
	}
	return err
}

// sendPass writes one pass of a move as changed blocks.
func (s Server) sendPass(ctx context.Context, w io.Writer, r *nodepb.FetchVolumeRequest, live bool) error {
	name := r.GetName()
	err := s.read(name, live, func(dir string) error {
		src := delta.Source{Dir: dir, Index: filepath.Join(s.Store.dir, moveIndexDir, name), Seed: s.Store.standbyIndex(name)}
		if !live {
			src.Sync = skipSync // no round follows, so the index need not be durable
		}
		return s.Store.sendChanges(ctx, w, src, r.GetBaseVersion(), live)
	})
	if isDiskFull(err) || errors.Is(err, unix.EROFS) {
		return fmt.Errorf("the node cannot store the block index of volume %s: %w", name, errdefs.ErrResourceExhausted)
	}
	return err
}

func skipSync(string) error { return nil }

// removeMoveIndexes removes the indexes of the moves that are over.
func (s *Store) removeMoveIndexes() error {
	indexes, err := readDir(filepath.Join(s.dir, moveIndexDir))
	for _, index := range indexes {
		if !volume.Transferring(s.ordered(index.Name()).GetMove()) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(s.dir, moveIndexDir, index.Name())))
		}
	}
	return err
}

// replica returns the replica in dir. The directory must be outside the volume's quota, because a round needs
// additional space.
func (s *Store) replica(dir string) delta.Replica {
	return delta.Replica{Dir: dir, Sync: s.Kernel.Sync, CheckSpace: s.checkSpace}
}

// checkout durably fills an empty volume with the content of a replica; see [delta.Replica.Checkout].
func (s *Store) checkout(ctx context.Context, r delta.Replica, next directory) error {
	if err := r.Checkout(ctx, next.data(), joinQuota(next.data())); err != nil {
		return err
	}
	return s.Kernel.Sync(string(next))
}
