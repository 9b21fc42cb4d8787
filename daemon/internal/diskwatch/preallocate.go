package diskwatch

import (
	"os"

	"golang.org/x/sys/unix"
)

const (
	// headroom is the number of bytes by which a database can grow on a full disk.
	headroom = 2 << 20
	// blockSize is the unit of st_blocks in stat(2).
	blockSize = 512
)

// preallocate allocates blocks for the holes of a file, and for headroom beyond its end. It changes neither the file's
// size nor its content.
func preallocate(path string) error {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil || st.Blocks*blockSize >= st.Size+headroom {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, st.Size+headroom)
}
