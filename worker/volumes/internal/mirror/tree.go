package mirror

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/text"
)

// batchSize limits how many names of one directory are in memory at a time.
const batchSize = 256

// directory is a source directory and its copy.
type directory struct {
	path           string // relative to the roots
	source, target int
	// known is true if the previous pass copied the same source here. Renaming a directory does not update the change
	// times of its files.
	known bool
}

// entry is a name in a directory.
type entry struct {
	dir        *directory
	name, path string
	fd         int         // the source, opened with O_PATH so that it cannot be replaced
	want, have unix.Stat_t // of the source and the target; zero if there is no target
}

// fdPath returns a path that refers to the open file itself, even if it is a symbolic link.
func fdPath(fd int) string { return "/proc/self/fd/" + strconv.Itoa(fd) }

func kind(st *unix.Stat_t) uint32 { return st.Mode & unix.S_IFMT }

func (e *entry) target() string { return fdPath(e.dir.target) + "/" + e.name }

func (e *entry) statTarget() error {
	return unix.Fstatat(e.dir.target, e.name, &e.have, unix.AT_SYMLINK_NOFOLLOW)
}

// annotate adds the entry's path to an error, and removes the node's own paths.
func (e *entry) annotate(err error) error {
	if err == nil {
		return nil
	}
	if inner, ok := errors.AsType[*fs.PathError](err); ok {
		err = inner.Err
	}
	return fmt.Errorf("copy %s: %w", text.Quote(e.path), err)
}

func (p *pass) copyRoot(ctx context.Context) error {
	source, err := os.Open(p.Source)
	if err != nil {
		return err
	}
	defer source.Close()
	if err := os.MkdirAll(p.Target, 0o700); err != nil {
		return err
	}
	if p.root, err = os.OpenRoot(p.Target); err != nil {
		return err
	}
	defer p.root.Close()
	target, err := p.root.Open(".")
	if err != nil {
		return err
	}
	defer target.Close()
	return p.visit(ctx, &directory{source: int(source.Fd()), target: int(target.Fd())}, ".")
}

// visit copies an entry and everything below it.
func (p *pass) visit(ctx context.Context, dir *directory, name string) (err error) {
	e := &entry{dir: dir, name: name, path: path.Join(dir.path, name)}
	if len(e.path) >= unix.PathMax { // this also limits the number of open descriptors
		return e.annotate(unix.ENAMETOOLONG)
	}
	if e.fd, err = unix.Openat(dir.source, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0); err != nil {
		return e.annotate(ignoreMissing(err))
	}
	defer unix.Close(e.fd)
	if err := errors.Join(unix.Fstat(e.fd, &e.want), ignoreMissing(e.statTarget())); err != nil {
		return e.annotate(err)
	}
	switch kind(&e.want) {
	case unix.S_IFDIR:
		return p.copyDir(ctx, e)
	case unix.S_IFSOCK:
		return e.annotate(p.root.RemoveAll(e.path))
	}
	if first, ok := p.links[inodeOf(&e.want)]; ok {
		return e.annotate(p.link(e, first))
	}
	return e.annotate(p.copyFile(ctx, e))
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (p *pass) copyDir(ctx context.Context, e *entry) error {
	if kind(&e.have) != unix.S_IFDIR {
		if err := p.recreate(e); err != nil {
			return e.annotate(err)
		}
		delete(p.known, inodeOf(&e.have)) // inode numbers are reused
	}
	target, err := unix.Openat(e.dir.target, e.name, unix.O_PATH|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return e.annotate(err)
	}
	defer unix.Close(target)
	dir := &directory{path: e.path, source: e.fd, target: target, known: p.known[inodeOf(&e.have)] == inodeOf(&e.want)}
	if _, again := p.visited[inodeOf(&e.have)]; again { // a directory that changes can list a name twice
		return nil
	}
	p.visited[inodeOf(&e.have)] = inodeOf(&e.want)
	unchanged := dir.known && settled(&e.want, p.started)
	if !unchanged {
		if err := eachName(ctx, target, func(name string) error { return p.prune(dir, name) }); err != nil {
			return e.annotate(err)
		}
	}
	sameNames := unchanged && e.have.Mtim == e.want.Mtim
	if err := eachName(ctx, e.fd, func(name string) error {
		if sameNames && p.skip(dir, name) {
			return nil
		}
		return p.visit(ctx, dir, name)
	}); err != nil {
		return err
	}
	if err := e.statTarget(); err != nil || unchanged && e.have.Mtim == e.want.Mtim {
		return e.annotate(err)
	}
	return e.annotate(p.copyAttributes(e))
}

// skip counts a regular file and returns true, if the file has not changed since it was copied. The names in its
// directory must not have changed either. Most files take this path while the writers are frozen, so it is one system call.
func (p *pass) skip(dir *directory, name string) bool {
	var st unix.Stat_t
	if unix.Fstatat(dir.source, name, &st, unix.AT_SYMLINK_NOFOLLOW) != nil || kind(&st) != unix.S_IFREG || st.Nlink > 1 || !settled(&st, p.started) {
		return false
	}
	p.bytes += st.Blocks * statBlock
	return true
}

// eachName calls f with each name in a directory.
func eachName(ctx context.Context, fd int, f func(name string) error) error {
	opened, err := unix.Openat(fd, ".", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return ignoreMissing(err)
	}
	dir := os.NewFile(uintptr(opened), ".")
	defer dir.Close()
	for {
		names, err := dir.Readdirnames(batchSize)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return ignoreMissing(err)
		}
		for _, name := range names {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if err := f(name); err != nil {
				return err
			}
		}
	}
}

// prune removes a name from the target if the source does not have it.
func (p *pass) prune(dir *directory, name string) error {
	var st unix.Stat_t
	if err := unix.Fstatat(dir.source, name, &st, unix.AT_SYMLINK_NOFOLLOW); !errors.Is(err, unix.ENOENT) {
		return err
	}
	return p.root.RemoveAll(path.Join(dir.path, name))
}

func (p *pass) link(e *entry, first link) error {
	if inodeOf(&e.have) == first.target {
		return nil
	}
	if err := p.root.RemoveAll(e.path); err != nil {
		return err
	}
	if err := p.root.Link(first.path, e.path); !p.live {
		return err
	}
	return nil // the first name may have been replaced; the next pass tries again
}

// copyFile copies an entry that is not a directory.
func (p *pass) copyFile(ctx context.Context, e *entry) error {
	reusable := kind(&e.have) == kind(&e.want) && e.have.Rdev == e.want.Rdev && !p.taken[inodeOf(&e.have)]
	unchanged := e.dir.known && settled(&e.want, p.started) && e.have.Size == e.want.Size && e.have.Mtim == e.want.Mtim
	if !reusable || !unchanged {
		if err := p.update(ctx, e, reusable); err != nil {
			return err
		}
	}
	if e.have.Nlink > 1 {
		p.taken[inodeOf(&e.have)] = true
	}
	if e.want.Nlink > 1 {
		p.links[inodeOf(&e.want)] = link{e.path, inodeOf(&e.have)}
	}
	if kind(&e.want) == unix.S_IFREG {
		p.bytes += e.want.Blocks * statBlock
	}
	return nil
}

func (p *pass) update(ctx context.Context, e *entry, reusable bool) error {
	if !reusable || kind(&e.want) == unix.S_IFLNK {
		if err := p.recreate(e); err != nil {
			return err
		}
	}
	if kind(&e.want) == unix.S_IFREG {
		if err := p.copyContent(ctx, e); err != nil {
			return err
		}
	}
	return p.copyAttributes(e)
}

// recreate replaces the target with an empty file of the source's type.
func (p *pass) recreate(e *entry) error {
	if e.have.Mode != 0 {
		if err := p.root.RemoveAll(e.path); err != nil {
			return err
		}
	}
	if err := p.CheckSpace(0); err != nil {
		return err
	}
	if err := p.create(e); err != nil {
		return err
	}
	return e.statTarget()
}

func (p *pass) create(e *entry) error {
	switch kind(&e.want) {
	case unix.S_IFDIR:
		return unix.Mkdirat(e.dir.target, e.name, 0o700)
	case unix.S_IFLNK:
		n, err := unix.Readlinkat(e.fd, "", p.buf)
		if err != nil {
			return err
		}
		return unix.Symlinkat(string(p.buf[:n]), e.dir.target, e.name)
	}
	return unix.Mknodat(e.dir.target, e.name, kind(&e.want)|0o600, int(e.want.Rdev))
}
