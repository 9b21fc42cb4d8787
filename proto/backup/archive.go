package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/klauspost/compress/zstd"

	"github.com/muster/muster/internal/errtext"
)

// Magic is the prefix of an archive. The version and a newline follow.
const Magic = "muster-backup "

// version is the archive version that Write produces, and the newest that Read supports.
const version = 1

// Limits of an archive, in bytes.
const (
	maxLine = 64 << 10
	// maxState limits the decompressed snapshot. Managers hold all of it in memory.
	maxState = 16 << 30
	// window is the compression window, which a reader must keep in memory.
	window = 1 << 20
)

// Manifest describes a backup. It contains no secrets. Fields may be added without a new archive
// version.
type Manifest struct {
	ClusterID string
	// CreatedAt is when the backup was taken, according to the clock of the manager in Hostname.
	CreatedAt time.Time
	Hostname  string
	// MusterVersion is the manager's version.
	MusterVersion string
	// Index is the raft log index of the last write in the backup.
	Index uint64
	// StateFormat is the state format version (proto/format).
	StateFormat uint32
	// Stale is set if no quorum confirmed the state, so acknowledged writes may be missing.
	Stale   bool
	Objects Counts
	// Unprotected lists the data that had no backup at that time. It is nil if there was none, or if an
	// earlier release took the backup.
	Unprotected *Unprotected `json:",omitempty"`
}

// Counts is the number of objects of each kind in a backup. Secrets and Configs include Kubernetes Secrets and
// ConfigMaps.
type Counts struct {
	Nodes, Services, Tasks, Networks, Volumes, Secrets, Configs, Stacks, Users int
}

// Write writes an archive, with the output of writeState as its snapshot.
func Write(to io.Writer, m Manifest, writeState func(io.Writer) error) error {
	manifest, err := json.Marshal(m)
	if err != nil {
		return fmt.Errorf("encode the manifest: %w", err)
	}
	sum := sha256.New()
	summed := io.MultiWriter(to, sum)
	if _, err := fmt.Fprintf(summed, "%s%d\n%s\n", Magic, version, manifest); err != nil {
		return err
	}
	// Use one goroutine, so that a backup does not occupy the leader's other cores.
	z, err := zstd.NewWriter(summed, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(window))
	if err != nil {
		return fmt.Errorf("prepare compression: %w", err)
	}
	if err := writeState(z); err != nil {
		return err
	}
	if err := z.Close(); err != nil {
		return err
	}
	_, err = to.Write(sum.Sum(nil))
	return err
}

// Verify reads an archive to its end. Its errors are those of [Read].
func Verify(from io.Reader) (Manifest, error) {
	return Read(from, func(Manifest, io.Reader) error { return nil })
}

// Read reads an archive to its end and streams the snapshot to readState. The caller may trust that snapshot only
// after Read returns nil.
//
// Errors from the reader are returned unchanged. Input that is not an archive, or is corrupt, yields
// InvalidArgument. An archive of a newer version yields FailedPrecondition.
func Read(from io.Reader, readState func(Manifest, io.Reader) error) (Manifest, error) {
	return read(from, maxState, readState)
}

func read(from io.Reader, limit int64, readState func(Manifest, io.Reader) error) (Manifest, error) {
	src := &source{from: from}
	in := &content{from: bufio.NewReaderSize(src, maxLine), sum: sha256.New()}
	m, err := in.header()
	if err != nil {
		return Manifest{}, cmp.Or(src.err, err)
	}
	z, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(window))
	if err != nil {
		return Manifest{}, fmt.Errorf("prepare decompression: %w", err)
	}
	defer z.Close()
	snapshot := &io.LimitedReader{R: z, N: limit + 1}
	rejection := readState(m, snapshot)
	// Read to the end even if readState failed, because a corrupt archive is the more useful error.
	_, err = io.Copy(io.Discard, snapshot)
	switch {
	case src.err != nil:
		return Manifest{}, src.err
	case snapshot.N == 0:
		return Manifest{}, errtext.Invalidf("the state in the backup exceeds the limit of %d bytes", limit)
	case err != nil || !in.intact():
		return Manifest{}, errCorrupt()
	case rejection != nil:
		return Manifest{}, rejection
	}
	return m, nil
}

func errCorrupt() error { return errtext.Invalidf("the backup is corrupt or truncated") }

// source records the first error of a reader, to distinguish I/O errors from corruption.
type source struct {
	from io.Reader
	err  error
}

// Read implements io.Reader.
func (s *source) Read(p []byte) (int, error) {
	if s.err != nil {
		return 0, s.err
	}
	n, err := s.from.Read(p)
	if !errors.Is(err, io.EOF) {
		s.err = err
	}
	return n, err
}

// content reads and hashes an archive up to the checksum at its end.
type content struct {
	from *bufio.Reader
	sum  hash.Hash
}

// header reads the two lines that open an archive.
func (c *content) header() (m Manifest, err error) {
	line, err := c.line()
	number, ours := strings.CutPrefix(line, Magic)
	if !ours {
		return m, errtext.Invalidf("this is not a backup of a muster cluster")
	}
	v, malformed := strconv.ParseUint(number, 10, 32)
	if err != nil || malformed != nil || v == 0 {
		return m, errCorrupt()
	}
	if v > version {
		return m, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"the backup has archive version %d, but this binary reads only up to version %d: install a newer version of muster", v, version))
	}
	if line, err = c.line(); err != nil || json.Unmarshal([]byte(line), &m) != nil {
		return m, errCorrupt()
	}
	return m, nil
}

func (c *content) line() (string, error) {
	line, err := c.from.ReadSlice('\n')
	c.sum.Write(line)
	return strings.TrimSuffix(string(line), "\n"), err
}

// Read implements io.Reader. It withholds the trailing bytes that may be the checksum.
func (c *content) Read(p []byte) (int, error) {
	if _, err := c.from.Peek(sha256.Size + 1); err != nil {
		return 0, err
	}
	n, err := c.from.Read(p[:min(len(p), c.from.Buffered()-sha256.Size)])
	c.sum.Write(p[:n])
	return n, err
}

// intact reports whether the remaining bytes are exactly the checksum of the data read so far.
func (c *content) intact() bool {
	rest, _ := c.from.Peek(sha256.Size + 1) // a short read with an error is expected
	return bytes.Equal(rest, c.sum.Sum(nil))
}
