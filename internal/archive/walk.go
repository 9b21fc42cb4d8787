package archive

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/text"
)

// entry is a file that is held by a descriptor, so that it stays the same file whatever
// happens to its name.
type entry struct {
	name string // relative to the root, which is "."
	fd   int    // O_PATH
	stat unix.Stat_t
}

// handle is a path that leads to an open file itself, even if that is a symbolic link.
func handle(fd int) string { return "/proc/self/fd/" + strconv.Itoa(fd) }

func (e *entry) kind() uint32 { return e.stat.Mode & unix.S_IFMT }

// unchangedSince reports whether the entry is a file with content that is older than t.
func (e *entry) unchangedSince(t time.Time) bool {
	return e.kind() == unix.S_IFREG && e.stat.Size > 0 && time.Unix(e.stat.Ctim.Unix()).Before(t)
}

// walk visits dir and everything in it, each directory before its entries, those of a small
// one by name. It follows no link, and skips what disappears meanwhile.
func walk(dir string, visit func(*entry) error) error {
	if _, err := os.Lstat(dir); err != nil {
		return err
	}
	return walkAt(unix.AT_FDCWD, dir, ".", visit)
}

func walkAt(parent int, base, name string, visit func(*entry) error) error {
	if len(name) >= unix.PathMax { // which also bounds the open descriptors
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

// walkFrom is walk for an open file. visit may return fs.SkipDir.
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

// batchSize bounds the names of one directory that are in memory at a time.
const batchSize = 256

func walkChildren(fd int, name string, visit func(*entry) error) error {
	dir, err := os.Open(handle(fd))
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

// entryError names the entry that err is about, and drops the node's own paths from it.
func entryError(name string, err error) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err
	}
	return fmt.Errorf("entry %s: %w", text.Quote(name), err)
}
