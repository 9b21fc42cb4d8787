package images

import (
	"context"
	"fmt"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"

	"github.com/muster/muster/proto/image"
)

// Resolve returns a local image, ready to run. The name is a reference, an ID or an ID prefix. Resolve never pulls: a
// missing image or platform is NotFound, with Docker's message. Without a platform, Resolve prefers the node's platform
// but accepts any other, so the caller should check [Image.Platform].
func Resolve(ctx context.Context, s *Store, name, platform string) (*Image, error) {
	ctx = s.inNamespace(ctx)
	found, err := s.records().match(ctx, name)
	if errdefs.IsNotFound(err) {
		if r, err := image.Parse(name); err == nil && !isID(name) {
			name = image.Familiar(r.Exact())
		}
		return nil, errdefs.ErrNotFound.WithMessage("No such image: " + name)
	}
	if err != nil {
		return nil, err
	}
	img, err := s.unpackPlatform(ctx, found[0], platform)
	if err != nil {
		return nil, err
	}
	resolved := *img // copy img before modifying it, because the cache may share it
	r, err := image.Parse(name)
	isByTag := err == nil && !r.IsPinned() && r.Name() == found[0].Name
	if isByTag && found[0].Labels[adminTagLabel] == "" {
		resolved.Author = found[0].Labels[authorLabel]
	}
	return &resolved, nil
}

// unpackPlatform selects and unpacks a variant of an image.
func (s *Store) unpackPlatform(ctx context.Context, record images.Image, platform string) (*Image, error) {
	if platform == "" && s.cachedImage(image.Ref{Digest: record.Target.Digest}) != nil {
		return s.prepare(ctx, record)
	}
	v, err := selectVariant(ctx, s.cfg.Client.ContentStore(), record, platform)
	if err != nil {
		return nil, err
	}
	if platform == "" && platforms.Default().Match(v.platform) {
		return s.prepare(ctx, record)
	}
	return s.unpackVariant(ctx, record, v)
}

// unpackVariant is like [Store.prepare], but supports any platform. It bypasses the cache, because tasks expect the
// cache to contain only the node's platform.
func (s *Store) unpackVariant(ctx context.Context, record images.Image, v variant) (*Image, error) {
	img, err := s.unpack(ctx, v.handle(s, record))
	if err != nil {
		return nil, fmt.Errorf("unpack image %q: %w", displayName(record), err)
	}
	img.Digest = record.Target.Digest
	return img, nil
}

// handle returns containerd's view of one variant of an image.
func (v variant) handle(s *Store, record images.Image) client.Image {
	return client.NewImageWithPlatform(s.cfg.Client, images.Image{Name: digestName(record), Target: v.desc}, platforms.All)
}

// displayName returns the short form of a record's name, or its short ID if it has no repository.
func displayName(record images.Image) string {
	if isDangling(record) {
		return fmt.Sprintf("%.12s", record.Target.Digest.Encoded())
	}
	return image.Familiar(record.Name)
}
