package images

import (
	"context"
	"fmt"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/platforms"

	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/image"
)

// Inspect describes the image that matches a reference, a digest or a digest prefix.
func Inspect(ctx context.Context, s *Store, name string) (*controlpb.GetImageResponse, error) {
	ctx = s.inNamespace(ctx)
	found, err := s.records().match(ctx, name)
	if err != nil {
		return nil, err
	}
	target, cs := found[0].Target, s.cfg.Client.ContentStore()
	manifest, err := images.Manifest(ctx, cs, target, platforms.Default())
	if err != nil {
		return nil, fmt.Errorf("image %q: read its manifest: %w", name, err)
	}
	out := &controlpb.GetImageResponse{}
	if out.Config, err = content.ReadBlob(ctx, cs, manifest.Config); err != nil {
		return nil, fmt.Errorf("image %q: read its config: %w", name, err)
	}
	for _, layer := range manifest.Layers {
		out.LayerBytes = append(out.LayerBytes, layer.Size)
	}
	all, view, err := s.List(ctx)
	for _, record := range all {
		if record.Target.Digest == target.Digest {
			out.Images = append(out.Images, view(record))
		}
	}
	return out, err
}

// Stored is an image with the size of its content.
type Stored struct {
	Image
	SizeBytes int64
}

// Lookup returns a task's image if it is present on the node, and NotFound otherwise. Unlike
// [Store.Ensure], it never fetches.
func Lookup(ctx context.Context, s *Store, name string) (Stored, error) {
	r, err := image.Parse(name)
	if err != nil {
		return Stored{}, err
	}
	ctx = s.inNamespace(ctx)
	record, err := s.records().find(ctx, r)
	img := s.cachedImage(r)
	if err == nil && img == nil {
		img, err = describe(ctx, client.NewImage(s.cfg.Client, record))
	}
	if err != nil {
		return Stored{}, fmt.Errorf("image %q: %w", name, err)
	}
	return Stored{*img, s.size(ctx, record)}, nil
}
