package diskusage

import (
	"context"
	"io/fs"
	"path/filepath"
	"syscall"
)

// blockSize is the unit of st_blocks in stat(2).
const blockSize = 512

// usage returns the bytes that the files below dir take on disk. It follows no symbolic
// link and counts hard links once. Tasks write meanwhile, so what cannot be read is
// skipped, where containerd's DiskUsage would fail; the only error is that of ctx.
func usage(ctx context.Context, dir string) (total int64, err error) {
	linked := make(map[uint64]bool)
	err = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, unread error) error {
		var st syscall.Stat_t
		if unread == nil && !entry.IsDir() && syscall.Lstat(path, &st) == nil && !linked[st.Ino] {
			total += st.Blocks * blockSize
			if st.Nlink > 1 {
				linked[st.Ino] = true
			}
		}
		return ctx.Err()
	})
	return total, err
}
