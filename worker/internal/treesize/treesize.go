// Package treesize measures directory trees that may be in use.
package treesize

import (
	"context"
	"io/fs"
	"path/filepath"
	"syscall"
)

// blockSize is the unit of st_blocks in stat(2).
const blockSize = 512

// Of returns the disk usage in bytes of the files below dir. It does not follow symbolic links, and counts hard
// links once. It skips unreadable files, because tasks may change files during the walk. containerd's DiskUsage would
// fail on such files. It returns an error only if ctx is done.
func Of(ctx context.Context, dir string) (total int64, err error) {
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
