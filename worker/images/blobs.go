package images

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/internal/image/thintar"
	"github.com/muster/muster/proto/id"
)

// FindBlobs filters the given digests, and returns the blobs that the client may omit from the archive that it uploads
// (a thin archive). A blob may be omitted if the node already has it in an image that the caller may read.
func FindBlobs(ctx context.Context, s *Store, digests []string) ([]string, error) {
	if err := id.Few("digests", digests); err != nil {
		return nil, err
	}
	blobs, err := s.readableBlobs(s.inNamespace(ctx))
	return slices.DeleteFunc(slices.Clone(digests), func(d string) bool { return !blobs[digest.Digest(d)] }), err
}

func (s *Store) readableBlobs(ctx context.Context) (map[digest.Digest]bool, error) {
	list, err := s.records().readable(ctx)
	if err != nil {
		return nil, fmt.Errorf("list images: %w", err)
	}
	blobs := make(map[digest.Digest]bool)
	for _, record := range list {
		if blobs[record.Target.Digest] {
			continue
		}
		blobs[record.Target.Digest] = true
		variants, _ := variantsOf(ctx, s.cfg.Client.ContentStore(), record.Target) // on error, the client resends these blobs
		for _, v := range variants {
			for _, blob := range v.stored {
				blobs[blob.Digest] = true
			}
		}
	}
	damaged, err := damagedBlobs(ctx, s.cfg.Client.ContentStore())
	for _, blob := range damaged {
		delete(blobs, blob)
	}
	return blobs, err
}

// blobOpener opens the blobs that a thin archive omits.
func (s *Store) blobOpener(ctx context.Context) thintar.Opener {
	readable := sync.OnceValues(func() (map[digest.Digest]bool, error) { return s.readableBlobs(ctx) })
	return func(d digest.Digest) (io.ReadCloser, int64, error) {
		blobs, err := readable()
		if err != nil {
			return nil, 0, err
		}
		if !blobs[d] {
			return nil, 0, fmt.Errorf("it omits blob %s, which this node does not have; load it again: %w", d, errdefs.ErrInvalidArgument)
		}
		blob, err := s.cfg.Client.ContentStore().ReaderAt(ctx, ocispec.Descriptor{Digest: d})
		if err != nil {
			return nil, 0, err
		}
		return struct {
			io.Reader
			io.Closer
		}{content.NewReader(blob), blob}, blob.Size(), nil
	}
}

// receivedContent records the blobs of one archive. All images share one content store, so without this record a
// restricted caller could obtain any layer by naming the layer's digest in a manifest. receivedContent is not safe for
// concurrent use.
type receivedContent struct {
	content.Store
	blobs map[digest.Digest]bool
}

// Walk visits nothing, so that the importer does not replace a layer with a compressed copy from another image.
func (*receivedContent) Walk(context.Context, content.WalkFunc, ...string) error { return nil }

func (c *receivedContent) Writer(ctx context.Context, opts ...content.WriterOpt) (content.Writer, error) {
	var o content.WriterOpts
	for _, opt := range opts {
		if err := opt(&o); err != nil {
			return nil, err
		}
	}
	// Count the blobs that the importer generates as part of the archive. Only these blobs have an expected digest,
	// because the archive's own files are written without one.
	if o.Desc.Digest != "" {
		c.blobs[o.Desc.Digest] = true
	}
	w, err := c.Store.Writer(ctx, opts...)
	if err != nil {
		return nil, err
	}
	return receivingWriter{w, digest.Canonical.Digester(), c.blobs}, nil
}

type receivingWriter struct {
	content.Writer
	written digest.Digester
	blobs   map[digest.Digest]bool
}

func (w receivingWriter) Write(p []byte) (int, error) {
	n, err := w.Writer.Write(p)
	_, _ = w.written.Hash().Write(p[:n]) // cannot fail
	return n, err
}

func (w receivingWriter) Commit(ctx context.Context, size int64, expected digest.Digest, opts ...content.Opt) error {
	w.blobs[w.written.Digest()] = true
	return w.Writer.Commit(ctx, size, expected, opts...)
}

// confine returns the part of an image that consists only of blobs from the archive. That part is the entire
// image or, if the archive omits other platforms, the manifest for this node's platform. The error is
// NotFound if there is no such part.
func (c *receivedContent) confine(ctx context.Context, a archiveEntry) (ocispec.Descriptor, error) {
	err := c.check(ctx, a.target)
	if err == nil || !c.blobs[a.target.Digest] || !images.IsIndexType(a.target.MediaType) || a.ref.IsPinned() {
		return a.target, err
	}
	children, _ := images.Children(ctx, c, a.target) // c.check has already reported an unreadable index
	for _, child := range children {
		if child.Platform != nil && platforms.Default().Match(*child.Platform) && c.check(ctx, child) == nil {
			return child, nil
		}
	}
	return a.target, err
}

func (c *receivedContent) check(ctx context.Context, target ocispec.Descriptor) error {
	return images.Walk(ctx, images.HandlerFunc(func(ctx context.Context, desc ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		if !c.blobs[desc.Digest] {
			return nil, fmt.Errorf("blob %s: %w", desc.Digest, errdefs.ErrNotFound)
		}
		// Reject inline data that does not match the digest. Otherwise this check and later readers could see different
		// content.
		if desc.Data != nil && digest.FromBytes(desc.Data) != desc.Digest {
			return nil, fmt.Errorf("blob %s: its inline data has another digest: %w", desc.Digest, errdefs.ErrInvalidArgument)
		}
		return images.Children(ctx, c, desc)
	}), target)
}
