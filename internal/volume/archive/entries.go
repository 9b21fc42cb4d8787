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
	"slices"
	"strings"

	"github.com/muster/muster/internal/text"
)

var errTruncated = errors.New("the archive is truncated")

// errEmpty is the error for a valid archive without entries.
var errEmpty = errors.New("this is not a tar archive, or it is an empty one")

var errLinkInPath = errors.New("its path contains a symbolic link, which a copy does not follow")

const (
	// holeSize is the size of the all-zero blocks that become holes, so that sparse files stay sparse.
	holeSize = 4 << 10
	// bufferSize is the amount of content that is read at a time.
	bufferSize = 64 << 10
)

// UnpackOptions specify how far an archive is trusted.
type UnpackOptions struct {
	// KeepOwners preserves the file owners recorded in the archive.
	KeepOwners bool
	// Owner, if set, replaces the owners in the archive. Only [Root.Unpack] applies it.
	Owner *Owner
	// Confine is a path that restricts a possibly hostile archive. The archive may write only at or below that path;
	// "." allows any name. If Confine is set, setuid and setgid bits are dropped.
	Confine string
	// FollowLinks follows symbolic links in the parent directories of an entry. It applies only if the
	// destination is a Root's top directory. The links are resolved within the Root.
	FollowLinks bool
}

// Owner is the user and the group of a file.
type Owner struct{ UID, GID int }

func within(name, dir string) bool {
	return dir == "." || name == dir || strings.HasPrefix(name, dir+"/")
}

// checkName returns the cleaned form of an archive name, or an error if the name is not allowed. Unless the
// archive is confined, an absolute name is relative to the destination, as in tar(1).
func (o UnpackOptions) checkName(name string) (string, error) {
	clean := path.Clean(name)
	if o.Confine == "" {
		clean = path.Clean(strings.TrimLeft(name, "/"))
	}
	if !filepath.IsLocal(clean) || !within(clean, cmp.Or(o.Confine, ".")) {
		return "", fmt.Errorf("%s is outside the path being copied", text.Quote(name))
	}
	return clean, nil
}

// eachEntry calls add for each entry of an archive, and reads r to EOF.
func eachEntry(r io.Reader, add func(h *tar.Header, content io.Reader) error) error {
	in := tar.NewReader(eofAsError{r})
	for count := 0; ; count++ {
		h, err := in.Next()
		switch {
		case count == 0 && (errors.Is(err, tar.ErrHeader) || errors.Is(err, errTruncated)):
			return errors.New("this is not a tar archive; decompress a compressed archive first")
		case errors.Is(err, io.EOF):
			if _, err := io.Copy(io.Discard, r); err != nil || count > 0 {
				return err
			}
			return errEmpty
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

// eofAsError turns EOF into an error. Package tar would treat EOF between two entries as the end of
// the archive, but a complete archive has an end marker before EOF.
type eofAsError struct{ io.Reader }

func (r eofAsError) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if errors.Is(err, io.EOF) {
		err = errTruncated
	}
	return n, err
}

// writeSparse writes content to an empty file, leaving holes for all-zero blocks. buf must have
// bufferSize bytes.
func writeSparse(ctx context.Context, f *os.File, size int64, content io.Reader, buf []byte) error {
	for offset := int64(0); offset < size; offset += bufferSize {
		// A sparse entry can yield exabytes of zeros without any read from the archive, so check for cancellation here.
		if err := ctx.Err(); err != nil {
			return err
		}
		block := buf[:min(bufferSize, size-offset)]
		if _, err := io.ReadFull(content, block); err != nil {
			return err
		}
		if err := writeNonzero(f, block, offset); err != nil {
			return err
		}
	}
	return f.Truncate(size)
}

// writeNonzero writes each run of blocks that are not all zeros.
func writeNonzero(f *os.File, data []byte, offset int64) error {
	start, end := 0, 0
	for block := range slices.Chunk(data, holeSize) {
		if bytes.Count(block, []byte{0}) == len(block) {
			if _, err := f.WriteAt(data[start:end], offset+int64(start)); err != nil {
				return err
			}
			start = end + len(block)
		}
		end += len(block)
	}
	_, err := f.WriteAt(data[start:], offset+int64(start))
	return err
}

// entryError adds the entry's name to err and removes the node's own paths from the message.
func entryError(name string, err error) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err
	}
	return fmt.Errorf("entry %s: %w", text.Quote(name), err)
}
