package images

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Load reads a docker-archive or an OCI layout from an optionally compressed tar stream and unpacks its
// images. It returns them with their full names. Each image for another platform is skipped with a
// [Progress.Warning]; if no usable image remains, Load fails. On error, no image is tagged.
func (s *Store) Load(ctx context.Context, r io.Reader, progress func(Progress)) ([]*clusterpb.NodeImage, error) {
	ctx = s.inNamespace(ctx)
	counted := &countingReader{r: r, progress: progress}
	tar, err := decompress(counted)
	if err != nil {
		return nil, archiveReadError(ctx, err)
	}
	defer func() { _ = tar.Close() }()

	// The lease protects imported content from garbage collection until it has a record.
	ctx, done, err := s.cfg.Client.WithLease(ctx)
	if err != nil {
		return nil, fmt.Errorf("load image: %w", err)
	}
	defer func() { _ = done(context.WithoutCancel(ctx)) }()

	list, err := readArchive(ctx, s.cfg.Client.ContentStore(), tar)
	if err != nil {
		return nil, archiveReadError(ctx, err)
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("image archive contains no tagged image: save the image with a tag, such as web:1.0: %w",
			errdefs.ErrInvalidArgument)
	}
	progress(Progress{Stage: "unpacking", Done: counted.n})
	list, skipped, err := unpackAll(ctx, s, list)
	if err != nil {
		return nil, err
	}
	loaded, err := s.bindAll(ctx, list)
	if err != nil {
		return nil, err
	}
	s.changed.Notify()
	for _, reason := range skipped {
		progress(Progress{Stage: "done", Done: counted.n, Total: counted.n, Warning: "skipped " + reason})
	}
	progress(Progress{Stage: "done", Done: counted.n, Total: counted.n})
	return loaded, nil
}

// unpackAll unpacks the images for this node's platform, and describes the others.
func unpackAll(ctx context.Context, s *Store, list []archiveEntry) (usable []archiveEntry, skipped []string, err error) {
	cs := s.cfg.Client.ContentStore()
	for _, a := range list {
		if err := setChildLabels(ctx, cs, a.target); err != nil {
			return nil, nil, archiveReadError(ctx, err)
		}
		_, err := s.prepare(ctx, images.Image{Name: a.ref.Name(), Target: a.target})
		if _, isForeign := errors.AsType[foreignError](err); isForeign {
			skipped = append(skipped, err.Error())
			continue
		}
		switch {
		case err == nil:
			usable = append(usable, a)
		case errdefs.IsNotFound(err) && omitsThisPlatform(ctx, cs, a.target):
			skipped = append(skipped, fmt.Sprintf("image %q: the archive is missing the manifest for %s", a.ref.Familiar(), thisPlatform()))
		default:
			return nil, nil, incompleteArchiveError(err)
		}
	}
	if len(usable) == 0 {
		return nil, nil, fmt.Errorf("%s: %w", strings.Join(skipped, "; "), errdefs.ErrInvalidArgument)
	}
	return usable, skipped, nil
}

// bindAll creates the records for the images of an archive.
func (s *Store) bindAll(ctx context.Context, list []archiveEntry) ([]*clusterpb.NodeImage, error) {
	labels := taggedNow()
	labels[loadedLabel] = "true"
	loaded := make([]*clusterpb.NodeImage, 0, len(list))
	for _, a := range list {
		record, err := s.records().bind(ctx, a.ref, a.target, labels)
		if err != nil {
			return nil, err
		}
		loaded = append(loaded, s.nodeImage(ctx, record))
	}
	return loaded, nil
}

// archiveReadError returns an error that explains why an archive cannot be read.
func archiveReadError(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case strings.Contains(err.Error(), syscall.ENOSPC.Error()): // containerd returns only text
		return fmt.Errorf("the disk of this node is full: %w: %w", err, errdefs.ErrResourceExhausted)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("image archive is truncated: check that it is a complete docker-archive or OCI layout (%w): %w", err, errdefs.ErrInvalidArgument)
	case errdefs.IsInvalidArgument(err):
		return fmt.Errorf("read image archive: %w", err)
	}
	return fmt.Errorf("image archive is not a docker-archive or OCI layout: %w: %w", err, errdefs.ErrInvalidArgument)
}

// incompleteArchiveError converts NotFound to an error that reports an incomplete archive.
func incompleteArchiveError(err error) error {
	if errdefs.IsNotFound(err) {
		return fmt.Errorf("image archive is incomplete: %w: %w", err, errdefs.ErrInvalidArgument)
	}
	return err
}

// taggedNow returns the labels for an image that a user has just tagged.
func taggedNow() map[string]string {
	return map[string]string{taggedAtLabel: strconv.FormatInt(time.Now().UnixNano(), 10)}
}

// countingReader reports how many bytes were read, at most once per MiB.
type countingReader struct {
	r           io.Reader
	progress    func(Progress)
	n, reported int64
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.n += int64(n)
	if c.n-c.reported >= 1<<20 {
		c.reported = c.n
		c.progress(Progress{Stage: "fetching", Done: c.n})
	}
	return n, err
}
