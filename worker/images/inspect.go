package images

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/platforms"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/image"
)

// Inspect describes the image that matches a reference, a digest or a digest prefix.
func Inspect(ctx context.Context, s *Store, name string) (*controlpb.GetImageResponse, error) {
	return InspectPlatform(ctx, s, name, "")
}

// InspectPlatform is like [Inspect], but selects a platform in the same way as [Resolve].
func InspectPlatform(ctx context.Context, s *Store, name, platform string) (*controlpb.GetImageResponse, error) {
	ctx = s.inNamespace(ctx)
	found, err := s.records().match(ctx, name)
	if err != nil {
		return nil, err
	}
	target, cs := found[0].Target, s.cfg.Client.ContentStore()
	v, err := selectVariant(ctx, cs, found[0], platform)
	// Read the manifest directly, because an image can be inspected even if some of its layers are missing.
	if err != nil && platform == "" {
		if v.manifest, err = images.Manifest(ctx, cs, target, platforms.Default()); err != nil {
			err = fmt.Errorf("image %q: read its manifest: %w", name, err)
		}
	}
	if err != nil {
		return nil, err
	}
	out := &controlpb.GetImageResponse{}
	if out.Config, err = content.ReadBlob(ctx, cs, v.manifest.Config); err != nil {
		return nil, fmt.Errorf("image %q: read its config: %w", name, err)
	}
	for _, layer := range v.manifest.Layers {
		out.LayerBytes = append(out.LayerBytes, layer.Size)
	}
	all, view, err := s.List(ctx)
	manifests := Manifests(ctx, s, found[0])
	for _, record := range all {
		if record.Target.Digest == target.Digest {
			described := view(record)
			described.Manifests = manifests
			out.Images = append(out.Images, described)
		}
	}
	return out, err
}

// predicateAnnotation is the annotation that specifies the type of an in-toto statement.
const predicateAnnotation = "in-toto.io/predicate-type"

// Attestations calls visit with the descriptor and the content of each requested statement.
func Attestations(ctx context.Context, s *Store, r *controlpb.ListAttestationsRequest, visit func(ocispec.Descriptor, io.Reader) error) error {
	ctx = s.inNamespace(ctx)
	found, err := s.records().match(ctx, r.GetImage())
	if err != nil {
		return err
	}
	cs := s.cfg.Client.ContentStore()
	subject, err := selectVariant(ctx, cs, found[0], r.GetPlatform())
	if err != nil {
		return err
	}
	all, err := variantsOf(ctx, cs, found[0].Target)
	for _, v := range all {
		for _, desc := range v.stored {
			kind := desc.Annotations[predicateAnnotation]
			if v.attests() != subject.desc.Digest.String() || kind == "" || len(r.GetPredicateTypes()) > 0 && !slices.Contains(r.GetPredicateTypes(), kind) {
				continue
			}
			blob, err := cs.ReaderAt(ctx, desc)
			if err != nil {
				return err
			}
			if err := errors.Join(visit(desc, content.NewReader(blob)), blob.Close()); err != nil {
				return err
			}
		}
	}
	return err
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
		img, err = s.describeAny(ctx, record)
	}
	if err != nil {
		return Stored{}, fmt.Errorf("image %q: %w", name, err)
	}
	return Stored{*img, s.size(ctx, record)}, nil
}
