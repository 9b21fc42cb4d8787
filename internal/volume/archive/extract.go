//go:build linux

package archive

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/hostattr"
)

// ErrNoBase indicates that an archive refers to a file that the first pass did not transfer.
var ErrNoBase = errors.New("its content is not in the archive")

const (
	// maxDirMemory limits the memory used to track directories, in bytes: about two million typical
	// directories. bytesPerDir is the cost of one directory, excluding its strings.
	maxDirMemory = 1 << 30
	bytesPerDir  = 400
)

// Extract extracts an archive into dir and reads r to EOF. dir must be empty and inaccessible to other
// processes, and must be discarded after an error. base is "", or the directory into which a WriteBase archive
// was extracted. base must be on the same file system as dir.
//
// Nothing outside dir is modified. Entries are created only in directories that this call created,
// and a directory is never replaced, so no path goes through a link.
func Extract(ctx context.Context, r io.Reader, dir, base string) error {
	x := newExtractor(dir, base)
	if err := eachEntry(r, func(h *tar.Header, content io.Reader) error { return x.add(ctx, h, content) }); err != nil {
		return err
	}
	return x.finishDirs()
}

type extractor struct {
	root, base string
	dirs       map[string]*tar.Header // directories created so far; nil for a directory without an archive entry
	memory     int
	buf        []byte
}

func newExtractor(dir, base string) *extractor {
	return &extractor{root: dir, base: base, dirs: map[string]*tar.Header{".": nil}, buf: make([]byte, bufferSize)}
}

func (x *extractor) add(ctx context.Context, h *tar.Header, content io.Reader) error {
	name := path.Clean(h.Name)
	switch {
	case !filepath.IsLocal(name):
		return errors.New("its path escapes the volume")
	case len(name) >= unix.PathMax:
		return unix.ENAMETOOLONG
	case h.Typeflag == tar.TypeDir:
		if err := x.mkdirAll(name); err != nil {
			return err
		}
		return x.recordDir(name, h)
	}
	if err := x.mkdirAll(path.Dir(name)); err != nil {
		return err
	}
	at := filepath.Join(x.root, name)
	// A later entry replaces an earlier one, as in tar(1). Unlink fails on a directory.
	if err := unix.Unlink(at); err != nil && !errors.Is(err, unix.ENOENT) {
		return err
	}
	if h.Typeflag == tar.TypeLink {
		return x.link(path.Clean(h.Linkname), at)
	}
	if err := x.create(ctx, at, h, content); err != nil {
		return err
	}
	return setAttributes(at, h)
}

func (x *extractor) mkdirAll(name string) error {
	if _, created := x.dirs[name]; created {
		return nil
	}
	if err := x.mkdirAll(path.Dir(name)); err != nil {
		return err
	}
	err := os.Mkdir(filepath.Join(x.root, name), 0o755)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s is not a directory", text.Quote(name))
	}
	if err != nil {
		return err
	}
	x.memory += bytesPerDir + len(name)
	return x.recordDir(strings.Clone(name), nil)
}

func (x *extractor) recordDir(name string, h *tar.Header) error {
	x.dirs[name] = h
	if h != nil {
		x.memory += len(h.Name) + len(h.Linkname)
		for key, value := range h.PAXRecords {
			x.memory += len(key) + len(value)
		}
	}
	if x.memory > maxDirMemory {
		return errors.New("the archive has too many directories")
	}
	return nil
}

func (x *extractor) link(first, at string) error {
	if _, created := x.dirs[path.Dir(first)]; !created || !filepath.IsLocal(first) {
		return fmt.Errorf("it is a hard link to %s, which is not in the archive", text.Quote(first))
	}
	return unix.Link(filepath.Join(x.root, first), at) // does not follow a symbolic link
}

func (x *extractor) create(ctx context.Context, at string, h *tar.Header, content io.Reader) error {
	device := int(unix.Mkdev(uint32(h.Devmajor), uint32(h.Devminor)))
	switch h.Typeflag {
	case tar.TypeReg, tar.TypeGNUSparse:
		if stamp, ok := h.PAXRecords[stampRecord]; ok {
			return x.takeFromBase(stamp, at)
		}
		return x.writeFile(ctx, at, h.Size, content)
	case tar.TypeSymlink:
		return unix.Symlink(h.Linkname, at)
	case tar.TypeFifo:
		return unix.Mkfifo(at, 0o600)
	case tar.TypeChar:
		return unix.Mknod(at, unix.S_IFCHR, device)
	case tar.TypeBlock:
		return unix.Mknod(at, unix.S_IFBLK, device)
	}
	return fmt.Errorf("its type %q is not supported", h.Typeflag)
}

// takeFromBase finds the file with the given stamp among the files of the first pass, and places it at the given path.
// It creates a hard link instead of renaming the file, so that an interrupted pass can be repeated.
func (x *extractor) takeFromBase(stamp, at string) error {
	if x.base == "" || strings.Contains(stamp, "/") {
		return ErrNoBase
	}
	from := filepath.Join(x.base, stamp)
	if info, err := os.Lstat(from); err != nil || !info.Mode().IsRegular() {
		return ErrNoBase
	}
	if err := unix.Link(from, at); err != nil {
		return err
	}
	return x.clearXattrs(at)
}

// clearXattrs removes the extended attributes that an earlier extraction has left on a file of the base.
func (x *extractor) clearXattrs(at string) error {
	n, err := unix.Llistxattr(at, x.buf)
	if errors.Is(err, unix.ENOTSUP) {
		return nil
	}
	if err != nil {
		return err
	}
	for name := range strings.SplitSeq(string(x.buf[:n]), "\x00") {
		if name != "" && !hostattr.Is(name) {
			_ = unix.Lremovexattr(at, name) // a security module may protect its own attributes
		}
	}
	return nil
}

func (x *extractor) writeFile(ctx context.Context, at string, size int64, content io.Reader) error {
	f, err := os.OpenFile(at, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	return cmp.Or(writeSparse(ctx, f, size, content, x.buf), f.Close())
}

// finishDirs sets directory attributes last, because new entries would change a directory's times
// and inherit its default ACLs.
func (x *extractor) finishDirs() error {
	for name, h := range x.dirs {
		if h == nil {
			continue
		}
		if err := setAttributes(filepath.Join(x.root, name), h); err != nil {
			return entryError(name, err)
		}
	}
	return nil
}

// setAttributes applies the attributes in h to a file. It sets the owner first, because changing the owner
// clears set-ID bits and capabilities.
func setAttributes(at string, h *tar.Header) error {
	if err := os.Lchown(at, h.Uid, h.Gid); err != nil {
		return err
	}
	for key, value := range h.PAXRecords {
		if name, is := strings.CutPrefix(key, xattrRecord); is && !hostattr.Is(name) {
			if err := unix.Lsetxattr(at, name, []byte(value), 0); err != nil {
				return fmt.Errorf("set attribute %s: %w", text.Quote(name), err)
			}
		}
	}
	if h.Typeflag != tar.TypeSymlink { // chmod would follow a symbolic link
		if err := unix.Chmod(at, uint32(h.Mode&0o7777)); err != nil {
			return err
		}
	}
	modified, err := unix.TimeToTimespec(h.ModTime)
	if err != nil {
		return err
	}
	return unix.UtimesNanoAt(unix.AT_FDCWD, at, []unix.Timespec{{Nsec: unix.UTIME_OMIT}, modified}, unix.AT_SYMLINK_NOFOLLOW)
}
