//go:build linux

package archive

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// entry is a file held by a descriptor, so the entry refers to the same file even after a rename.
type entry struct {
	name string // relative to the root, which is "."
	fd   int    // O_PATH
	stat unix.Stat_t
}

// procFDPath returns a path that refers to the open file itself, even if it is a symbolic link.
func procFDPath(fd int) string { return "/proc/self/fd/" + strconv.Itoa(fd) }

func (e *entry) kind() uint32 { return e.stat.Mode & unix.S_IFMT }

// unchangedSince reports whether the entry is a nonempty regular file that last changed before t.
func (e *entry) unchangedSince(t time.Time) bool {
	return e.kind() == unix.S_IFREG && e.stat.Size > 0 && time.Unix(e.stat.Ctim.Unix()).Before(t)
}

// walk visits dir and everything in it, each directory before its entries. The entries of a small
// directory are visited in name order. It does not follow links, and skips files that disappear
// during the walk.
func walk(dir string, visit func(*entry) error) error {
	if _, err := os.Lstat(dir); err != nil {
		return err
	}
	return walkAt(unix.AT_FDCWD, dir, ".", visit)
}

func walkAt(parent int, base, name string, visit func(*entry) error) error {
	if len(name) >= unix.PathMax { // this also limits the number of open descriptors
		return entryError(name, unix.ENAMETOOLONG)
	}
	fd, err := unix.Openat(parent, base, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	if err != nil {
		return entryError(name, err)
	}
	defer unix.Close(fd)
	return walkFrom(fd, name, visit)
}

// walkFrom is like walk, but starts from an open file. visit may return fs.SkipDir.
func walkFrom(fd int, name string, visit func(*entry) error) error {
	e := &entry{name: name, fd: fd}
	if err := unix.Fstat(fd, &e.stat); err != nil {
		return entryError(name, err)
	}
	if err := visit(e); errors.Is(err, fs.SkipDir) {
		return nil
	} else if err != nil {
		return entryError(name, err)
	}
	if e.kind() != unix.S_IFDIR {
		return nil
	}
	return walkChildren(fd, name, visit)
}

// batchSize limits how many names of one directory are in memory at a time.
const batchSize = 256

func walkChildren(fd int, name string, visit func(*entry) error) error {
	dir, err := os.Open(procFDPath(fd))
	if err == nil {
		defer dir.Close()
	}
	for err == nil {
		var batch []string
		batch, err = dir.Readdirnames(batchSize)
		slices.Sort(batch)
		for _, child := range batch {
			if err := walkAt(fd, child, path.Join(name, child), visit); err != nil {
				return err
			}
		}
	}
	if errors.Is(err, io.EOF) || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return entryError(name, err)
}
