//go:build linux

package archive

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/hostattr"
)

// Write writes dir as an archive. If the since parameter is zero, it writes an ordinary archive. Otherwise, files that
// have not changed since that time are written only as references to their copies in the WriteBase archive.
func Write(w io.Writer, dir string, since time.Time) error {
	out := newWriter(w)
	return out.eachHeader(dir, func(h *tar.Header, e *entry) error {
		if h.Typeflag == tar.TypeReg && e.unchangedSince(since) {
			h.PAXRecords[stampRecord], h.Size = out.stamp(e), 0
		}
		return out.put(h, e)
	})
}

// WriteBase writes an archive of the files in dir that have not changed since the given time. Each file's name in the
// archive is its stamp, a string that identifies the file's content. The given time must lie in the past by more than
// the resolution of the file system's timestamps.
func WriteBase(w io.Writer, dir string, since time.Time) error {
	out := newWriter(w)
	return out.all(dir, func(e *entry) error {
		switch {
		case e.name == ".":
			return out.put(&tar.Header{Typeflag: tar.TypeDir, Name: "./", Mode: 0o700, Uid: os.Geteuid(), Gid: os.Getegid()}, e)
		case !e.unchangedSince(since) || out.earlierName(e) != "":
			return nil
		}
		return out.put(&tar.Header{Name: out.stamp(e), Size: e.stat.Size, Mode: 0o600, Uid: os.Geteuid(), Gid: os.Getegid()}, e)
	})
}

// maxXattr is the kernel's limit for an attribute, and for the list of their names.
const maxXattr = 64 << 10

type writer struct {
	tar   *tar.Writer
	out   *output
	dense bool              // holes are written as zeros
	names map[string]string // the first name seen for each hard-linked file, by stamp
	boot  []byte
	buf   []byte
}

func newWriter(w io.Writer) *writer {
	out := &output{w}
	return &writer{tar: tar.NewWriter(out), out: out, names: make(map[string]string), buf: make([]byte, maxXattr)}
}

// all visits every entry of dir. It writes the end marker only if every entry was written, so that a
// partial archive cannot be mistaken for a complete one.
func (w *writer) all(dir string, visit func(*entry) error) error {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return err
	}
	w.boot = boot
	if err := walk(dir, visit); err != nil {
		return err
	}
	return w.tar.Close()
}

// eachHeader is like all, but skips sockets, and passes the complete header of each entry.
func (w *writer) eachHeader(dir string, visit func(*tar.Header, *entry) error) error {
	return w.all(dir, func(e *entry) error {
		if e.kind() == unix.S_IFSOCK {
			return nil
		}
		h, err := w.header(e)
		if err != nil {
			return err
		}
		if h.PAXRecords, err = w.xattrs(e); err != nil {
			return err
		}
		if first := w.earlierName(e); first != "" {
			h.Typeflag, h.Linkname, h.Size = tar.TypeLink, first, 0
		}
		return visit(h, e)
	})
}

// stamp returns a string that identifies the content of a file. The stamp includes the boot ID and is valid
// only until a reboot, because a power failure can preserve a write but lose the file's new change time.
func (w *writer) stamp(e *entry) string {
	return fmt.Sprintf("%.8s-%x-%x-%x-%x", w.boot, e.stat.Dev, e.stat.Ino, e.stat.Ctim.Nano(), e.stat.Size)
}

// earlierName returns the name under which the same file was seen before, or "".
func (w *writer) earlierName(e *entry) string {
	if e.stat.Nlink < 2 || e.kind() == unix.S_IFDIR {
		return ""
	}
	first, seen := w.names[w.stamp(e)]
	if !seen {
		w.names[w.stamp(e)] = e.name
	}
	return first
}

func (w *writer) header(e *entry) (h *tar.Header, err error) {
	h = &tar.Header{
		Format: tar.FormatPAX, Name: e.name, Mode: int64(e.stat.Mode &^ unix.S_IFMT),
		Uid: int(e.stat.Uid), Gid: int(e.stat.Gid), ModTime: time.Unix(e.stat.Mtim.Unix()),
		Devmajor: int64(unix.Major(e.stat.Rdev)), Devminor: int64(unix.Minor(e.stat.Rdev)),
	}
	switch e.kind() {
	case unix.S_IFREG:
		h.Typeflag, h.Size = tar.TypeReg, e.stat.Size
	case unix.S_IFDIR:
		h.Typeflag, h.Name = tar.TypeDir, e.name+"/"
	case unix.S_IFIFO:
		h.Typeflag = tar.TypeFifo
	case unix.S_IFCHR:
		h.Typeflag = tar.TypeChar
	case unix.S_IFBLK:
		h.Typeflag = tar.TypeBlock
	case unix.S_IFLNK:
		n, err := unix.Readlinkat(e.fd, "", w.buf)
		if err != nil {
			return nil, err
		}
		h.Typeflag, h.Linkname = tar.TypeSymlink, string(w.buf[:n])
	}
	return h, nil
}

// xattrs returns the extended attributes of an entry as PAX records.
func (w *writer) xattrs(e *entry) (map[string]string, error) {
	records := make(map[string]string)
	n, err := unix.Listxattr(procFDPath(e.fd), w.buf)
	if errors.Is(err, unix.ENOTSUP) {
		return records, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list attributes: %w", err)
	}
	for name := range strings.SplitSeq(string(w.buf[:n]), "\x00") {
		if name == "" || hostattr.Is(name) {
			continue
		}
		switch n, err := unix.Getxattr(procFDPath(e.fd), name, w.buf); {
		case err == nil:
			records[xattrRecord+name] = string(w.buf[:n])
		case !errors.Is(err, unix.ENODATA): // ENODATA: the attribute was removed after it was listed
			return nil, fmt.Errorf("read attribute %s: %w", text.Quote(name), err)
		}
	}
	return records, nil
}

// put writes a header and as much content as the header specifies. A file that has shrunk in the meantime is
// padded, as in GNU tar.
func (w *writer) put(h *tar.Header, e *entry) error {
	if h.Size == 0 {
		return w.tar.WriteHeader(h)
	}
	f, err := os.Open(procFDPath(e.fd))
	if err != nil {
		return err
	}
	defer f.Close()
	complete := []extent{{0, h.Size}}
	extents := complete
	if !w.dense {
		extents = sparseMap(Extents(f, h.Size), h.Size)
	}
	if slices.Equal(extents, complete) {
		err = w.tar.WriteHeader(h)
	} else {
		err = w.startSparse(*h, e.stat.Ino, extents)
	}
	if err != nil {
		return err
	}
	for _, x := range extents {
		data := io.NewSectionReader(f, x.start, x.end-x.start)
		if _, err := io.CopyBuffer(w.tar, io.LimitReader(io.MultiReader(data, zeros{}), data.Size()), w.buf); err != nil {
			return err
		}
	}
	return nil
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}
