//go:build linux

package archive

import (
	"archive/tar"
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// Extents yields the start and end of each range in the first size bytes of f that is not a hole. If the file system
// cannot report holes, the rest of the file is one range. Extents changes the offset of f.
func Extents(f *os.File, size int64) iter.Seq2[int64, int64] {
	return func(yield func(start, end int64) bool) {
		for end := int64(0); end < size; {
			start, err := f.Seek(end, unix.SEEK_DATA)
			if errors.Is(err, unix.ENXIO) || start >= size {
				return
			}
			if err != nil || start < end {
				start = end
			}
			if end, err = f.Seek(start, unix.SEEK_HOLE); err != nil || end <= start {
				end = size
			}
			if !yield(start, min(end, size)) {
				return
			}
		}
	}
}

type extent struct{ start, end int64 }

const (
	// maxExtents keeps a sparse map, with up to 40 bytes per extent, within the 1 MiB that package tar reads.
	maxExtents   = 26_000
	tarBlockSize = 512
)

// sparseMap returns at most maxExtents extents that cover the data of a file. It merges extents across the smallest holes.
func sparseMap(data iter.Seq2[int64, int64], size int64) []extent {
	var list []extent
	minHole := int64(tarBlockSize)
	add := func(e extent) {
		if last := len(list) - 1; last >= 0 && e.start-list[last].end < minHole {
			list[last].end = e.end
		} else {
			list = append(list, e)
		}
	}
	for start, end := range data {
		// GNU tar reads each extent in whole blocks.
		add(extent{start - start%tarBlockSize, end + min(padding(end), size-end)})
		for len(list) > maxExtents {
			all := list
			list, minHole = list[:0], 2*minHole
			for _, e := range all {
				add(e)
			}
		}
	}
	return list
}

// padding returns the distance from n to the end of its tar block.
func padding(n int64) int64 { return -n & (tarBlockSize - 1) }

// startSparse writes the header and the map of a file in GNU tar's sparse format 1.0. The extents' data must follow.
func (w *writer) startSparse(h tar.Header, inode uint64, extents []extent) error {
	table, stored := fmt.Appendf(nil, "%d\n", len(extents)+1), int64(0)
	for _, e := range extents {
		table = fmt.Appendf(table, "%d\n%d\n", e.start, e.end-e.start)
		stored += e.end - e.start
	}
	table = fmt.Appendf(table, "%d\n0\n", h.Size) // GNU tar needs this entry to restore a final hole
	table = append(table, make([]byte, padding(int64(len(table))))...)

	// Package tar reads this format, but drops its PAX records when writing. They are therefore written with a
	// placeholder of the same length, which is random so that no name or attribute contains it.
	const prefix = "GNU.sparse."
	placeholder := ("GNU" + rand.Text())[:len(prefix)]
	records := map[string]string{
		placeholder + "major": "1", placeholder + "minor": "0",
		placeholder + "name": h.Name, placeholder + "realsize": strconv.FormatInt(h.Size, 10),
	}
	maps.Copy(records, h.PAXRecords)
	// A reader without support for the format must not extract the encoded content under the file's name.
	h.Name, h.Size, h.PAXRecords = fmt.Sprint("GNUSparseFile.0/", inode), int64(len(table))+stored, records
	header, err := w.out.divert(func() error { return w.tar.WriteHeader(&h) })
	if err != nil {
		return err
	}
	if _, err := w.out.Write(bytes.ReplaceAll(header, []byte(placeholder), []byte(prefix))); err != nil {
		return err
	}
	_, err = w.tar.Write(table)
	return err
}

// output is the destination of an archive.
type output struct{ io.Writer }

// divert returns the bytes that f writes, instead of passing them on.
func (o *output) divert(f func() error) ([]byte, error) {
	var b bytes.Buffer
	destination := o.Writer
	o.Writer = &b
	err := f()
	o.Writer = destination
	return b.Bytes(), err
}
