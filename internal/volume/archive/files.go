//go:build linux

package archive

import (
	"archive/tar"
	"context"
	"errors"
	"io"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// File is a file that [Describe] visits. It is valid only during the visit.
type File struct {
	// Header is the header that [Write] would write.
	Header *tar.Header
	Stat   *unix.Stat_t
	// Stamp changes whenever the file's inode, change time or size does, and with each boot.
	Stamp string
	fd    int
}

// Open opens a regular file for reading, even if it has been renamed or replaced.
func (f *File) Open() (*os.File, error) { return os.Open(procFDPath(f.fd)) }

// Describe visits the files that [Write] would write, in the same order.
func Describe(dir string, visit func(*File) error) error {
	w := newWriter(io.Discard)
	return w.eachHeader(dir, func(h *tar.Header, e *entry) error {
		return visit(&File{Header: h, Stat: &e.stat, Stamp: w.stamp(e), fd: e.fd})
	})
}

// Assemble is like [Extract], but takes the entries from next until it returns io.EOF. For a regular file that is not
// empty, next also returns the name of a file in base, which is hard-linked into dir.
func Assemble(ctx context.Context, dir, base string, next func() (h *tar.Header, content string, err error)) error {
	x := newExtractor(dir, base)
	for ctx.Err() == nil {
		h, content, err := next()
		if errors.Is(err, io.EOF) {
			return x.finishDirs()
		}
		if err != nil {
			return err
		}
		if content != "" {
			h.PAXRecords[stampRecord] = content
		}
		if err := x.add(ctx, h, strings.NewReader("")); err != nil {
			return entryError(h.Name, err)
		}
	}
	return ctx.Err()
}
