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
	"github.com/opencontainers/go-digest"

	"github.com/muster/muster/internal/image/thintar"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Load reads a docker-archive or an OCI layout from an optionally compressed tar stream and unpacks its
// images. It returns them with their full names, which are empty for untagged images. Each image for another
// platform is skipped with a [Progress.Warning]; if no usable image remains, Load fails. On error, no image is tagged.
func (s *Store) Load(ctx context.Context, r io.Reader, progress func(Progress)) ([]*clusterpb.NodeImage, error) {
	return LoadPlatforms(ctx, s, r, nil, progress)
}

// LoadPlatforms is like [Store.Load], but loads the images for the wanted platforms instead of the node's platform.
func LoadPlatforms(ctx context.Context, s *Store, r io.Reader, wanted []string, progress func(Progress)) ([]*clusterpb.NodeImage, error) {
	if _, err := parsePlatforms(wanted); err != nil {
		return nil, err
	}
	// The lease protects imported content from garbage collection until it has a record.
	ctx, done, err := s.cfg.Client.WithLease(s.inNamespace(ctx))
	if err != nil {
		return nil, fmt.Errorf("load image: %w", err)
	}
	defer func() { _ = done(context.WithoutCancel(ctx)) }()

	counted := &countingReader{r: r, progress: progress}
	list, err := s.receiveArchive(ctx, counted)
	if err != nil {
		return nil, err
	}
	progress(Progress{Stage: "unpacking", Done: counted.n})
	list, skipped, err := s.unpackAll(ctx, list, wanted)
	if err != nil {
		return nil, err
	}
	loaded, err := s.bindAll(ctx, "load", list)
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

// receiveArchive stores the content of an archive, and returns its images if the caller may write them.
func (s *Store) receiveArchive(ctx context.Context, r io.Reader) ([]archiveEntry, error) {
	plain, err := openArchive(r)
	if err != nil {
		return nil, archiveReadError(ctx, err)
	}
	defer func() { _ = plain.Close() }()
	cs, err := replacingDamaged(ctx, s.cfg.Client)
	if err != nil {
		return nil, err
	}
	tar := thintar.Expand(plain, s.blobOpener(ctx))
	defer func() { _ = tar.Close() }()
	received := &receivedContent{Store: cs, blobs: make(map[digest.Digest]bool)}
	_, restricted := accessOf(ctx)
	if restricted {
		cs = received
	}
	list, err := readArchive(ctx, cs, tar)
	if err != nil {
		return nil, archiveReadError(ctx, err)
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("image archive contains no image: %w", errdefs.ErrInvalidArgument)
	}
	for i := 0; restricted && i < len(list); i++ {
		if err := checkWrite(ctx, list[i].record()); err != nil {
			return nil, err
		}
		if list[i].target, err = received.confine(ctx, list[i]); err != nil {
			return nil, incompleteArchiveError(err)
		}
	}
	return list, nil
}

// unpackAll unpacks the images for the wanted platforms, or for this node's platform if that list is empty. For each
// other image, it returns the reason why the image was skipped.
func (s *Store) unpackAll(ctx context.Context, list []archiveEntry, wanted []string) (usable []archiveEntry, skipped []string, err error) {
	cs := s.cfg.Client.ContentStore()
	for _, a := range list {
		if err := setChildLabels(ctx, cs, a.target); err != nil {
			return nil, nil, archiveReadError(ctx, err)
		}
		reason, err := s.unpackEntry(ctx, a.record(), wanted)
		switch {
		case err != nil:
			return nil, nil, incompleteArchiveError(err)
		case reason != "":
			skipped = append(skipped, reason)
		default:
			usable = append(usable, a)
		}
	}
	if len(usable) == 0 {
		return nil, nil, fmt.Errorf("%s: %w", strings.Join(skipped, "; "), errdefs.ErrInvalidArgument)
	}
	return usable, skipped, nil
}

// unpackEntry unpacks one image of an archive, or returns the reason to skip it.
func (s *Store) unpackEntry(ctx context.Context, record images.Image, wanted []string) (skipped string, err error) {
	cs := s.cfg.Client.ContentStore()
	for _, platform := range wanted {
		v, err := selectVariant(ctx, cs, record, platform)
		if err == nil {
			_, err = s.unpackVariant(ctx, record, v)
		} else if errdefs.IsNotFound(err) {
			skipped = fmt.Sprintf("image %q: the archive does not contain it for %s", displayName(record), strings.Join(wanted, " or "))
			continue
		}
		return "", err
	}
	if skipped != "" {
		return skipped, nil
	}
	_, err = s.prepare(ctx, record)
	if _, isForeign := errors.AsType[foreignError](err); isForeign {
		return err.Error(), nil
	}
	if errdefs.IsNotFound(err) && omitsThisPlatform(ctx, cs, record.Target) {
		return fmt.Sprintf("image %q: the archive is missing the manifest for %s", displayName(record), thisPlatform()), nil
	}
	return "", err
}

// bindAll creates the records for images that a user supplies, and emits an event with the given action for each image.
func (s *Store) bindAll(ctx context.Context, action string, list []archiveEntry) ([]*clusterpb.NodeImage, error) {
	for _, a := range list {
		if err := checkWrite(ctx, a.record()); err != nil {
			return nil, err
		}
	}
	loaded := make([]*clusterpb.NodeImage, 0, len(list))
	for _, a := range list {
		record, err := a.record(), error(nil)
		if isDangling(record) {
			record, err = s.records().keep(ctx, a.target)
		} else {
			labels := s.holds.label(a.ref.Name(), s.orderTag(a.ref, loadedNow()))
			record, err = s.records().bind(ctx, a.ref, a.target, addAuthor(ctx, labels))
		}
		if err != nil {
			return nil, err
		}
		s.emit(ctx, action, record)
		described := s.nodeImage(ctx, record)
		described.Name = publicName(record)
		loaded = append(loaded, described)
	}
	s.publishTags(ctx, loaded)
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

// loadedNow is like taggedNow, but also marks the image as loaded: no registry has the image under this name.
func loadedNow() map[string]string {
	labels := taggedNow()
	labels[loadedLabel] = "true"
	return labels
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
