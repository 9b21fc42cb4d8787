// Package thintar shrinks an image archive by omitting the blobs that the receiver already has. The receiver
// then restores these blobs from its own copies.
//
// A thin archive is a tar archive whose first entry is a marker. Each omitted file is a symbolic link to its digest.
// This works for every archive format, because the receiver's importer sees only the restored archive.
package thintar

import (
	"archive/tar"
	"bufio"
	"cmp"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path"
	"strings"

	"github.com/opencontainers/go-digest"
)

const (
	marker = "muster-thin-archive"
	// minOmitted is the size in bytes of the smallest file that can be omitted. Sending a smaller file is
	// faster than checking whether the receiver has it.
	minOmitted = 64 << 10

	gzipMagic   = "\x1f\x8b"
	tarMagic    = "ustar"
	tarMagicEnd = 262
)

// Shrink copies an archive from r to w, without the large files whose digest the receiver has. It supports plain
// and gzip-compressed archives, and copies any other input unchanged.
func Shrink(w io.Writer, r io.Reader, has func(digest.Digest) bool) error {
	in := bufio.NewReader(r)
	head, err := in.Peek(tarMagicEnd)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return err
	case strings.HasPrefix(string(head), gzipMagic):
		plain, err := gzip.NewReader(in)
		if err != nil {
			return err
		}
		zip, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // the level is valid
		return cmp.Or(Shrink(zip, plain, has), zip.Close())
	case len(head) < tarMagicEnd || !strings.HasSuffix(string(head), tarMagic):
		_, err := in.WriteTo(w)
		return err
	}
	out := tar.NewWriter(w)
	if err := out.WriteHeader(&tar.Header{Name: marker, Typeflag: tar.TypeReg}); err != nil {
		return err
	}
	if err := rewrite(out, tar.NewReader(in), func(h *tar.Header, file io.Reader) error { return shrinkEntry(out, h, file, has) }); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, in) // read the padding too; otherwise a writer on a pipe fails
	return err
}

func shrinkEntry(out *tar.Writer, h *tar.Header, file io.Reader, has func(digest.Digest) bool) error {
	if h.Typeflag != tar.TypeReg || h.Size < minOmitted {
		return writeEntry(out, h, file)
	}
	d := digest.Digest(strings.Replace(strings.TrimPrefix(path.Clean(h.Name), "blobs/"), "/", ":", 1))
	// Only an OCI layout names its files by digest. For other formats, compute the digest.
	if d.Validate() != nil {
		spool, err := os.CreateTemp("", "muster-layer-")
		if err != nil {
			return err
		}
		defer os.Remove(spool.Name())
		defer spool.Close()
		if d, err = digest.FromReader(io.TeeReader(file, spool)); err != nil {
			return err
		}
		file = io.NewSectionReader(spool, 0, h.Size)
	}
	if has(d) {
		return out.WriteHeader(&tar.Header{Name: h.Name, Typeflag: tar.TypeSymlink, Linkname: d.String()})
	}
	return writeEntry(out, h, file)
}

// Opener returns the content and the size of an omitted blob.
type Opener func(digest.Digest) (io.ReadCloser, int64, error)

// Expand returns the archive that a thin archive was created from. It returns any other input unchanged. The
// caller must close the result.
func Expand(r io.Reader, open Opener) io.ReadCloser {
	in := bufio.NewReader(r)
	head, err := in.Peek(len(marker) + 1)
	if err == nil && string(head) != marker+"\x00" || errors.Is(err, io.EOF) {
		return io.NopCloser(in)
	}
	expanded, w := io.Pipe()
	if err != nil {
		w.CloseWithError(err)
		return expanded
	}
	go func() {
		out := tar.NewWriter(w)
		w.CloseWithError(rewrite(out, tar.NewReader(in), func(h *tar.Header, file io.Reader) error { return expandEntry(out, h, file, open) }))
	}()
	return expanded
}

func expandEntry(out *tar.Writer, h *tar.Header, file io.Reader, open Opener) error {
	d, err := digest.Parse(h.Linkname)
	switch {
	case h.Name == marker:
		return nil
	case h.Typeflag != tar.TypeSymlink || err != nil:
		return writeEntry(out, h, file)
	}
	blob, size, err := open(d)
	if err != nil {
		return err
	}
	defer blob.Close()
	return writeEntry(out, &tar.Header{Name: h.Name, Typeflag: tar.TypeReg, Size: size}, blob)
}

// rewrite passes each entry to write, and then closes out.
func rewrite(out *tar.Writer, in *tar.Reader, write func(*tar.Header, io.Reader) error) error {
	for {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return out.Close()
		}
		if err == nil {
			err = write(h, in)
		}
		if err != nil {
			return err
		}
	}
}

// writeEntry writes the fields that an importer reads.
func writeEntry(out *tar.Writer, h *tar.Header, file io.Reader) error {
	if err := out.WriteHeader(&tar.Header{Name: h.Name, Typeflag: h.Typeflag, Linkname: h.Linkname, Size: h.Size}); err != nil {
		return err
	}
	_, err := io.Copy(out, file)
	return err
}
