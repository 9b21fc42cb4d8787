package volumes

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/docker/go-units"
	"golang.org/x/sys/unix"
)

// Kernel provides the host operations that a store needs beyond ordinary file access.
type Kernel interface {
	// Mount mounts the file system specified by the options type, device and o.
	Mount(ctx context.Context, options map[string]string, at string) error
	// Limit sets a size quota, in bytes, on an empty directory.
	Limit(dir string, size int64) error
	// Sync flushes the file system that contains dir to disk.
	Sync(dir string) error
}

// linux implements Kernel for this host.
type linux struct{}

func (linux) Sync(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return os.NewSyscallError("syncfs", unix.Syncfs(int(f.Fd())))
}

// checkFree returns an error if the disk that contains dir has fewer than required bytes free.
func checkFree(dir string, required int64) error {
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil {
		return os.NewSyscallError("statfs", err)
	}
	if free := float64(disk.Bavail) * float64(disk.Bsize); free < float64(required) {
		return fmt.Errorf("it requires %s, and the node's disk has %s free", units.BytesSize(float64(required)), units.BytesSize(free))
	}
	return nil
}

// checkSpace returns ENOSPC if the disk would be nearly full after need more bytes are written.
func (s *Store) checkSpace(need int64) error {
	switch disk, err := s.anonymous.measure(s.dir); {
	case err != nil:
		return err
	case disk.Size > 0 && disk.Available-need < disk.Reserve(s.DiskReserve):
		return fmt.Errorf("the node's disk has %s free, and the copy would leave less than the %s of --disk-reserve: %w",
			units.BytesSize(float64(disk.Available)), units.BytesSize(float64(disk.Reserve(s.DiskReserve))), unix.ENOSPC)
	case disk.FreeInodes < disk.InodeReserve():
		return fmt.Errorf("the node's disk has only %d free inodes: %w", disk.FreeInodes, unix.ENOSPC)
	}
	return nil
}

// ComparesVolumes reports whether each capture reads all data while the writers are frozen.
func (l Local) ComparesVolumes() bool { return !stampsMappedWrites(l.Store.dir) }

// stampsMappedWrites reports whether the file system of dir is known to update a file's change time when a process
// writes to a clean page through mmap(2). tmpfs does not update the change time.
func stampsMappedWrites(dir string) bool {
	var disk unix.Statfs_t
	return unix.Statfs(dir, &disk) == nil &&
		slices.Contains([]uint32{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC}, uint32(disk.Type))
}
