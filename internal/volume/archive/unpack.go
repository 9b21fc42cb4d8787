//go:build linux

package archive

import (
	"archive/tar"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path"

	"golang.org/x/sys/unix"
)

// Unpack adds the files of an archive to a directory, and reads the input to EOF. Each file appears atomically.
// Existing directories keep their attributes, and a file and a directory never replace each other. Devices and
// extended attributes are omitted. Symbolic links below dir are followed only if opts.FollowLinks is set,
// because any process may have created them.
func (r Root) Unpack(ctx context.Context, in io.Reader, dir string, opts UnpackOptions) error {
	top, err := r.open(dir+"/", true)
	if err != nil {
		return err
	}
	defer unix.Close(top)
	opts.FollowLinks = opts.FollowLinks && path.Clean(dir) == "/"
	u := &unpacker{UnpackOptions: opts, top: top, ids: r.IDs, buf: make([]byte, bufferSize)}
	return r.IDs.asRoot(func() error {
		err := eachEntry(in, func(h *tar.Header, content io.Reader) error { return u.add(ctx, h, content) })
		if errors.Is(err, errEmpty) {
			return nil
		}
		return cmp.Or(err, u.leaveDirs("."))
	})
}

type unpacker struct {
	UnpackOptions
	ids IDRange
	top int // the destination directory
	// pendingDirs holds the newly created ancestors of the current entry. A directory gets its attributes
	// only after its last entry, because its mode may be read-only and adding entries changes its times.
	pendingDirs []newDir
	buf         []byte
}

type newDir struct {
	fd     int
	name   string
	header *tar.Header
}

func (u *unpacker) add(ctx context.Context, h *tar.Header, content io.Reader) error {
	name, err := u.checkName(h.Name)
	if err != nil || h.Typeflag == tar.TypeChar || h.Typeflag == tar.TypeBlock {
		return err
	}
	if err := u.leaveDirs(name); err != nil {
		return err
	}
	if h.Typeflag == tar.TypeDir {
		return u.addDir(name, h)
	}
	parent, _, err := u.ensureDir(path.Dir(name), 0o755)
	if err != nil {
		return err
	}
	defer unix.Close(parent)
	// Never open an existing file at the name: it may be a link, a device or a FIFO.
	draft := ".muster-" + rand.Text()
	defer func() { _ = unix.Unlinkat(parent, draft, 0) }()
	if err := u.create(ctx, parent, draft, h, content); err != nil {
		return err
	}
	err = unix.Renameat(parent, draft, parent, path.Base(name))
	if errors.Is(err, unix.EBUSY) {
		return errors.New("it is a mount point, which cannot be replaced")
	}
	return err
}

func (u *unpacker) addDir(name string, h *tar.Header) error {
	fd, created, err := u.ensureDir(name, 0o700)
	if err != nil {
		return err
	}
	if !created {
		return unix.Close(fd)
	}
	u.pendingDirs = append(u.pendingDirs, newDir{fd, name, &tar.Header{Mode: h.Mode, Uid: h.Uid, Gid: h.Gid, ModTime: h.ModTime}})
	return nil
}

func (u *unpacker) openDir(name string) (fd int, err error) {
	if u.FollowLinks {
		return openPath(u.top, name, unix.O_DIRECTORY, resolveInRoot)
	}
	fd, err = openPath(u.top, name, unix.O_DIRECTORY, unix.RESOLVE_BENEATH|unix.RESOLVE_NO_SYMLINKS)
	if errors.Is(err, unix.ELOOP) {
		err = errLinkInPath
	}
	return fd, err
}

// ensureDir opens a directory, creating it and its parents if necessary.
func (u *unpacker) ensureDir(name string, mode uint32) (fd int, created bool, err error) {
	if fd, err = u.openDir(name); !errors.Is(err, unix.ENOENT) || name == "." {
		return fd, false, err
	}
	parent, _, err := u.ensureDir(path.Dir(name), 0o755)
	if err != nil {
		return -1, false, err
	}
	defer unix.Close(parent)
	if isKernelFile(parent) {
		return -1, false, errKernelFile
	}
	if err := unix.Mkdirat(parent, path.Base(name), mode); err != nil {
		return -1, false, err
	}
	fd, err = openPath(parent, path.Base(name), unix.O_DIRECTORY, unix.RESOLVE_NO_SYMLINKS)
	return fd, true, err
}

// leaveDirs sets the attributes of the pending directories that do not contain the next entry.
func (u *unpacker) leaveDirs(next string) (err error) {
	for n := len(u.pendingDirs) - 1; n >= 0 && !within(next, u.pendingDirs[n].name); n-- {
		d := u.pendingDirs[n]
		u.pendingDirs = u.pendingDirs[:n]
		err = cmp.Or(err, u.setAttributes(d.fd, d.header), unix.Close(d.fd))
	}
	return err
}

func (u *unpacker) create(ctx context.Context, parent int, name string, h *tar.Header, content io.Reader) error {
	switch h.Typeflag {
	case tar.TypeReg, tar.TypeGNUSparse:
		fd, err := unix.Openat(parent, name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o600)
		if err != nil {
			return err
		}
		f := os.NewFile(uintptr(fd), name)
		if err = writeSparse(ctx, f, h.Size, content, u.buf); err == nil {
			err = u.setAttributes(fd, h)
		}
		return cmp.Or(err, f.Close())
	case tar.TypeLink:
		return u.link(h.Linkname, parent, name)
	case tar.TypeSymlink:
		if err := unix.Symlinkat(h.Linkname, parent, name); err != nil {
			return err
		}
		return u.finish(parent, name, unix.S_IFLNK, h)
	case tar.TypeFifo:
		if err := unix.Mkfifoat(parent, name, 0o600); err != nil {
			return err
		}
		return u.finish(parent, name, unix.S_IFIFO, h)
	}
	return fmt.Errorf("its type %q is not supported", h.Typeflag)
}

func (u *unpacker) link(first string, parent int, name string) error {
	first, err := u.checkName(first)
	if err != nil {
		return err
	}
	from, err := u.openDir(path.Dir(first))
	if err != nil {
		return err
	}
	defer unix.Close(from)
	return unix.Linkat(from, path.Base(first), parent, name, 0)
}

// finish sets the attributes of a file that cannot be created and opened in one step.
func (u *unpacker) finish(parent int, name string, kind uint32, h *tar.Header) error {
	fd, err := openPath(parent, name, unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Mode&unix.S_IFMT != kind {
		return cmp.Or(err, errors.New("it was replaced while it was being created"))
	}
	return u.setAttributes(fd, h)
}

// setAttributes applies the attributes in h to an open file. It sets the owner first, because changing the
// owner clears set-ID bits.
func (u *unpacker) setAttributes(fd int, h *tar.Header) error {
	if u.KeepOwners || u.Owner != nil {
		owner := cmp.Or(u.Owner, &Owner{h.Uid, h.Gid})
		uid, errUser := u.ids.outer(owner.UID)
		gid, errGroup := u.ids.outer(owner.GID)
		if err := cmp.Or(errUser, errGroup); err != nil {
			return err
		}
		if err := unix.Fchownat(fd, "", uid, gid, unix.AT_EMPTY_PATH); err != nil {
			return fmt.Errorf("set its owner: %w", err)
		}
	}
	if h.Typeflag == tar.TypeSymlink {
		return nil
	}
	mode := uint32(h.Mode & 0o7777)
	if u.Confine != "" {
		mode &^= unix.S_ISUID | unix.S_ISGID
	}
	return cmp.Or(unix.Chmod(procFDPath(fd), mode), os.Chtimes(procFDPath(fd), h.ModTime, h.ModTime))
}
