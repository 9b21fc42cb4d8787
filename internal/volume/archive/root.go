//go:build linux

package archive

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// Root is a file tree that other processes may change at any time, such as a container's file system. The kernel
// resolves every path as if Dir were "/", so neither a symbolic link nor a rename can escape the tree.
type Root struct {
	Dir *os.File
	IDs IDRange
}

// Close closes Dir.
func (r Root) Close() error { return r.Dir.Close() }

// resolveInRoot confines path resolution to the root. It also rejects the magic links in /proc, which
// jump to a descriptor's target.
const resolveInRoot = unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS

// openPath returns an O_PATH descriptor, which does not open a device or block on a FIFO.
func openPath(dir int, name string, flags, resolve uint64) (fd int, err error) {
	// The kernel returns EAGAIN if anything is renamed while it resolves "..", so retry.
	const attempts = 64
	for range attempts {
		fd, err = unix.Openat2(dir, name, &unix.OpenHow{Flags: flags | unix.O_PATH | unix.O_CLOEXEC, Resolve: resolve})
		if !errors.Is(err, unix.EAGAIN) {
			break
		}
	}
	return fd, err
}

func (r Root) open(path string, follow bool) (fd int, err error) {
	if follow {
		return openPath(int(r.Dir.Fd()), path, 0, resolveInRoot)
	}
	return openPath(int(r.Dir.Fd()), path, unix.O_NOFOLLOW, resolveInRoot)
}

// Stat describes the file at path. If follow is true, it describes the target of a symbolic link.
func (r Root) Stat(path string, follow bool) (fs.FileInfo, error) {
	fd, err := r.open(path, follow)
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), path)
	defer f.Close()
	return f.Stat()
}

// ReadFile returns the content of a regular file of at most limit bytes.
func (r Root) ReadFile(path string, limit int64) ([]byte, error) {
	fd, err := r.open(path, true)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	info, err := os.Stat(procFDPath(fd))
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > limit || isKernelFile(fd) {
		return nil, fmt.Errorf("it is not a regular file of at most %d bytes", limit)
	}
	f, err := os.Open(procFDPath(fd))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, limit))
}

var errKernelFile = errors.New("files of /proc and /sys are not copied")

// isKernelFile reports whether a file belongs to procfs, sysfs or a cgroup file system. The daemon runs as the node's
// root user, so accessing such a file on a container's behalf would grant more access than the container is allowed.
func isKernelFile(fd int) bool {
	var st unix.Statfs_t
	if unix.Fstatfs(fd, &st) != nil {
		return true
	}
	switch st.Type {
	case unix.PROC_SUPER_MAGIC, unix.SYSFS_MAGIC, unix.CGROUP_SUPER_MAGIC, unix.CGROUP2_SUPER_MAGIC:
		return true
	}
	return false
}

// maxLinked limits the number of hard-linked files that Pack tracks, because a container can create any number.
// If an untracked file appears under another name, its content is written again.
const maxLinked = 16 << 10

// Pack writes the file or directory at path as an archive whose top-level entry has the given name. If
// follow is true and path itself is a symbolic link, that link is followed. Other links are never
// followed. Sockets, extended attributes, /proc and /sys are left out.
func (r Root) Pack(w io.Writer, path, name string, follow bool) error {
	fd, err := r.open(path, follow)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if isKernelFile(fd) {
		return errKernelFile
	}
	out := newWriter(w)
	out.dense = true // Docker sends no sparse entries, so clients of the Engine API need not support them
	err = walkFrom(fd, name, func(e *entry) error {
		if e.kind() == unix.S_IFSOCK || isKernelFile(e.fd) {
			return fs.SkipDir
		}
		h, err := out.header(e)
		if err != nil {
			return err
		}
		h.Uid, h.Gid = r.IDs.Inner(h.Uid), r.IDs.Inner(h.Gid)
		if len(out.names) >= maxLinked {
			clear(out.names)
		}
		if first := out.earlierName(e); first != "" {
			h.Typeflag, h.Linkname, h.Size = tar.TypeLink, first, 0
		}
		if name == "." {
			prefixDotSlash(h)
		}
		return out.put(h, e)
	})
	if err != nil {
		return err
	}
	return out.tar.Close()
}

// prefixDotSlash prefixes the names in h with "./", as tar(1) does for the contents of a directory. "docker cp" relies
// on the prefix: it renames the directory by replacing the dot.
func prefixDotSlash(h *tar.Header) {
	if h.Name != "." && h.Name != "./" {
		h.Name = "./" + h.Name
	}
	if h.Typeflag == tar.TypeLink {
		h.Linkname = "./" + h.Linkname
	}
}
