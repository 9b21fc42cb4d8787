package archive

import (
	"archive/tar"
	"bytes"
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
)

// ErrNoBase says that an archive refers to a file that the first pass did not bring.
var ErrNoBase = errors.New("its content is not in the archive")

var errTruncated = errors.New("the archive is cut short")

const (
	// holeSize is the length of zeros that become a hole, so that sparse files stay sparse.
	holeSize = 64 << 10
	// maxDirMemory bounds what is remembered of directories, in bytes: about two million
	// ordinary ones. dirMemory is what each takes besides its texts.
	maxDirMemory = 1 << 30
	dirMemory    = 400
)

// Extract fills dir from an archive, and reads r to its end. dir must be empty and out of
// everybody else's reach; after an error it is to be thrown away. base is where an archive
// of WriteBase was extracted, on the same file system, or "".
//
// Nothing outside of dir is touched: entries are only made in directories that this call
// has made, and no directory is ever replaced, so no path leads through a link.
func Extract(ctx context.Context, r io.Reader, dir, base string) error {
	x := &extractor{root: dir, base: base, dirs: map[string]*tar.Header{".": nil}, buf: make([]byte, holeSize)}
	if err := eachEntry(r, func(h *tar.Header, content io.Reader) error { return x.add(ctx, h, content) }); err != nil {
		return err
	}
	return x.finishDirs()
}

// eachEntry calls add for the entries of an archive, and reads r to its end.
func eachEntry(r io.Reader, add func(h *tar.Header, content io.Reader) error) error {
	in := tar.NewReader(unending{r})
	for count := 0; ; count++ {
		h, err := in.Next()
		switch {
		case count == 0 && (errors.Is(err, io.EOF) || errors.Is(err, tar.ErrHeader) || errors.Is(err, errTruncated)):
			return errors.New("this is not a tar archive, or an empty one; a compressed one must be piped through its decompressor")
		case errors.Is(err, io.EOF):
			_, err := io.Copy(io.Discard, r)
			return err
		case err != nil:
			return err
		case h.Typeflag == tar.TypeXGlobalHeader:
			continue
		}
		if err := add(h, in); err != nil {
			return entryError(h.Name, err)
		}
	}
}

// unending makes the end of input an error. Package tar would take it for the end of the
// archive when it comes between two entries; a whole archive has a marker before that.
type unending struct{ io.Reader }

func (r unending) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if errors.Is(err, io.EOF) {
		err = errTruncated
	}
	return n, err
}

type extractor struct {
	root, base string
	dirs       map[string]*tar.Header // those made so far; nil for one without an entry
	memory     int
	buf        []byte
}

func (x *extractor) add(ctx context.Context, h *tar.Header, content io.Reader) error {
	name := path.Clean(h.Name)
	switch {
	case !filepath.IsLocal(name):
		return errors.New("its name leads out of the volume")
	case len(name) >= unix.PathMax:
		return unix.ENAMETOOLONG
	case h.Typeflag == tar.TypeDir:
		if err := x.mkdirAll(name); err != nil {
			return err
		}
		return x.remember(name, h)
	}
	if err := x.mkdirAll(path.Dir(name)); err != nil {
		return err
	}
	at := filepath.Join(x.root, name)
	// A later entry replaces an earlier one, as in tar(1). Unlink refuses a directory.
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
	if _, made := x.dirs[name]; made {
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
	x.memory += dirMemory + len(name)
	return x.remember(strings.Clone(name), nil)
}

func (x *extractor) remember(name string, h *tar.Header) error {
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
	if _, made := x.dirs[path.Dir(first)]; !made || !filepath.IsLocal(first) {
		return fmt.Errorf("it is a hard link to %s, which is not in the archive", text.Quote(first))
	}
	return unix.Link(filepath.Join(x.root, first), at) // which does not follow a symbolic link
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

// takeFromBase links rather than renames, so that a pass which breaks off can be repeated.
func (x *extractor) takeFromBase(stamp, at string) error {
	if x.base == "" || strings.Contains(stamp, "/") {
		return ErrNoBase
	}
	from := filepath.Join(x.base, stamp)
	if info, err := os.Lstat(from); err != nil || !info.Mode().IsRegular() {
		return ErrNoBase
	}
	return unix.Link(from, at)
}

func (x *extractor) writeFile(ctx context.Context, at string, size int64, content io.Reader) error {
	f, err := os.OpenFile(at, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	return cmp.Or(writeSparse(ctx, f, size, content, x.buf), f.Close())
}

// writeSparse fills an empty file. buf has holeSize bytes.
func writeSparse(ctx context.Context, f *os.File, size int64, content io.Reader, buf []byte) error {
	for offset := int64(0); offset < size; offset += holeSize {
		// A sparse entry can yield exabytes of zeros without a read from the archive.
		if err := ctx.Err(); err != nil {
			return err
		}
		block := buf[:min(holeSize, size-offset)]
		if _, err := io.ReadFull(content, block); err != nil {
			return err
		}
		if bytes.Count(block, []byte{0}) == len(block) {
			continue
		}
		if _, err := f.WriteAt(block, offset); err != nil {
			return err
		}
	}
	return f.Truncate(size)
}

// finishDirs gives directories their attributes last: new entries would change their
// times and inherit their default ACLs.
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

// setAttributes sets the owner first, as that clears set-id bits and capabilities.
func setAttributes(at string, h *tar.Header) error {
	if err := os.Lchown(at, h.Uid, h.Gid); err != nil {
		return err
	}
	for key, value := range h.PAXRecords {
		if name, is := strings.CutPrefix(key, xattrRecord); is && name != selinuxLabel {
			if err := unix.Lsetxattr(at, name, []byte(value), 0); err != nil {
				return fmt.Errorf("set attribute %s: %w", text.Quote(name), err)
			}
		}
	}
	if h.Typeflag != tar.TypeSymlink { // chmod would follow it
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
