package mirror

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"sync"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

const (
	// chunkSize is the unit of work. A clone blocks the file's writers and cannot be canceled, so it must be short.
	chunkSize = 2 << 20
	// workers is how many chunks are copied concurrently.
	workers = 4
	// bufferSize is small enough for the processor's cache.
	bufferSize = 128 << 10
	// blockSize is the unit in which files are compared and written.
	blockSize = 8 << 10
	// statBlock is the unit of st_blocks in stat(2).
	statBlock = 512
)

type buffers struct{ want, have [bufferSize]byte }

var bufferPool sync.Pool //nolint:gochecknoglobals // a cache without observable state

// content is a regular file that is being copied.
type content struct {
	*Mirror

	source, target *os.File
	size, oldSize  int64
	growth         int64 // the disk space that the target still needs
	copies         errgroup.Group
}

func (p *pass) copyContent(ctx context.Context, e *entry) error {
	source, err := os.OpenFile(fdPath(e.fd), os.O_RDONLY|unix.O_NOATIME, 0)
	if err != nil {
		return err
	}
	defer source.Close()
	fd, err := unix.Openat(e.dir.target, e.name, unix.O_RDWR|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	target := os.NewFile(uintptr(fd), e.name)
	defer target.Close()
	// The next pass skips a settled file, so its pages must be clean: a write through mmap(2) to a dirty page leaves the
	// change time as it is. A clone would write the pages itself, but chunk by chunk and with the file locked.
	if p.live && settled(&e.want, p.now) || !p.noReflink {
		if err := unix.SyncFileRange(int(source.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT); err != nil {
			return err
		}
	}
	if e.have.Size != e.want.Size {
		if err := target.Truncate(e.want.Size); err != nil {
			return err
		}
	}
	c := &content{
		Mirror: p.Mirror, source: source, target: target,
		size: e.want.Size, oldSize: e.have.Size, growth: (e.want.Blocks - e.have.Blocks) * statBlock,
	}
	c.copies.SetLimit(workers)
	err = c.copyExtents(ctx)
	return cmp.Or(err, c.copies.Wait())
}

// seek returns the offset of the next data or hole, or else the size.
func (c *content) seek(f *os.File, offset int64, whence int) (int64, error) {
	next, err := f.Seek(offset, whence)
	if errors.Is(err, unix.ENXIO) {
		return c.size, nil
	}
	return min(next, c.size), err
}

func (c *content) copyExtents(ctx context.Context) error {
	for end := int64(0); end < c.size; {
		start, err := c.seek(c.source, end, unix.SEEK_DATA)
		if err != nil {
			return err
		}
		if err := c.punch(end, start); err != nil {
			return err
		}
		if end, err = c.seek(c.source, start, unix.SEEK_HOLE); err != nil {
			return err
		}
		for ; start < end; start += chunkSize {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if err := c.copyChunk(ctx, start, min(start+chunkSize, end)); err != nil {
				return err
			}
		}
	}
	return nil
}

// punch makes a range of the target a hole.
func (c *content) punch(start, end int64) error {
	if start >= min(end, c.oldSize) {
		return nil
	}
	if data, err := c.seek(c.target, start, unix.SEEK_DATA); err != nil || data >= end {
		return err
	}
	err := unix.Fallocate(int(c.target.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, start, end-start)
	if errors.Is(err, unix.ENOTSUP) {
		return c.copyRange(start, end)
	}
	return err
}

// copyChunk clones a range, or else starts to copy it. XFS skips the extents that both files already share, so a clone
// over an earlier clone is fast even if the file is fragmented.
func (c *content) copyChunk(ctx context.Context, start, end int64) error {
	if !c.noReflink {
		switch err := unix.IoctlFileCloneRange(int(c.target.Fd()), &unix.FileCloneRange{
			Src_fd: int64(c.source.Fd()), Src_offset: uint64(start), Src_length: uint64(end - start), Dest_offset: uint64(start),
		}); {
		case err == nil:
			c.growth -= end - start
			return nil
		case errors.Is(err, unix.ENOTSUP), errors.Is(err, unix.ENOTTY), errors.Is(err, unix.EXDEV):
			if err := c.checkTreeFits(ctx); err != nil {
				return err
			}
			c.noReflink = true
		}
		// Other errors concern this range only: the file's size has changed, or Btrfs has copy-on-write disabled for it.
	}
	if c.growth > 0 {
		if err := c.CheckSpace(c.growth); err != nil {
			return err
		}
		c.growth -= end - start
	}
	if end == c.size {
		return c.copyRange(start, end)
	}
	c.copies.Go(func() error { return c.copyRange(start, end) })
	return nil
}

func (c *content) copyRange(start, end int64) error {
	buf, ok := bufferPool.Get().(*buffers)
	if !ok {
		buf = new(buffers)
	}
	defer bufferPool.Put(buf)
	for ; start < end; start += bufferSize {
		n, err := c.source.ReadAt(buf.want[:min(bufferSize, end-start)], start)
		if err != nil && !errors.Is(err, io.EOF) { // EOF: the file has shrunk, which the next pass detects
			return err
		}
		if start >= c.oldSize {
			_, err = c.target.WriteAt(buf.want[:n], start)
		} else {
			err = c.patch(buf.want[:n], buf.have[:n], start)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// patch writes the blocks of want that differ from the target. have is a buffer of the same size.
func (c *content) patch(want, have []byte, offset int64) error {
	if _, err := c.target.ReadAt(have, offset); err != nil {
		return err
	}
	next := func(i int) int { return min(i+blockSize, len(want)) }
	for start, end := 0, 0; start < len(want); start = next(end) {
		end = start
		for end < len(want) && !bytes.Equal(want[end:next(end)], have[end:next(end)]) {
			end = next(end)
		}
		if _, err := c.target.WriteAt(want[start:end], offset+int64(start)); err != nil {
			return err
		}
	}
	return nil
}
