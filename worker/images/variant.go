package images

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// attestsAnnotation marks an index entry that contains attestations. Its value is the digest of the manifest that they
// describe.
const attestsAnnotation = "vnd.docker.reference.digest"

// variant is one manifest of an image: the part for one platform, or attestations.
type variant struct {
	desc ocispec.Descriptor
	// manifest is the zero value if the node does not store it.
	manifest ocispec.Manifest
	platform ocispec.Platform
	// stored are the manifest, config and layers that the node has.
	stored []ocispec.Descriptor
}

func (v variant) attests() string { return v.desc.Annotations[attestsAnnotation] }

// complete reports whether the node has all of the variant's content.
func (v variant) complete() bool { return len(v.stored) == 2+len(v.manifest.Layers) }

func (v variant) storedBytes() (n int64) {
	for _, blob := range v.stored {
		n += blob.Size
	}
	return n
}

// variantsOf returns the manifests of an image in the order of its index.
func variantsOf(ctx context.Context, cs content.Store, target ocispec.Descriptor) (list []variant, err error) {
	err = images.Walk(ctx, images.HandlerFunc(func(ctx context.Context, desc ocispec.Descriptor) (children []ocispec.Descriptor, err error) {
		switch {
		case images.IsIndexType(desc.MediaType):
			children, err = images.Children(ctx, cs, desc)
		case images.IsManifestType(desc.MediaType):
			var v variant
			v, err = readVariant(ctx, cs, desc)
			list = append(list, v)
		}
		if errdefs.IsNotFound(err) {
			return nil, nil // the node stores only some platforms
		}
		return children, err
	}), target)
	return list, err
}

func readVariant(ctx context.Context, cs content.Store, desc ocispec.Descriptor) (variant, error) {
	v := variant{desc: desc}
	if desc.Platform != nil {
		v.platform = platforms.Normalize(*desc.Platform)
	}
	if err := readJSON(ctx, cs, desc, &v.manifest); err != nil {
		return v, err
	}
	v.stored = append(v.stored, desc)
	for _, blob := range append([]ocispec.Descriptor{v.manifest.Config}, v.manifest.Layers...) {
		if _, err := cs.Info(ctx, blob.Digest); err == nil {
			v.stored = append(v.stored, blob)
		} else if !errdefs.IsNotFound(err) {
			return v, err
		}
	}
	if desc.Platform != nil {
		return v, nil
	}
	var declared ocispec.Platform
	err := readJSON(ctx, cs, v.manifest.Config, &declared)
	if v.platform = platforms.DefaultSpec(); declared.Architecture != "" {
		v.platform = platforms.Normalize(declared)
	}
	return v, err
}

func readJSON[T any](ctx context.Context, cs content.Provider, desc ocispec.Descriptor, into *T) error {
	raw, err := content.ReadBlob(ctx, cs, desc)
	if err != nil {
		return err
	}
	return json.Unmarshal(raw, into)
}

// parsePlatform parses OS[/ARCH[/VARIANT]]. The empty string is the node's platform.
func parsePlatform(platform string) (ocispec.Platform, error) {
	if platform == "" {
		return platforms.DefaultSpec(), nil
	}
	p, err := platforms.Parse(platform)
	if err != nil {
		return p, fmt.Errorf("invalid platform %s: must be OS[/ARCH[/VARIANT]], such as linux/arm64: %w", text.Quote(platform), errdefs.ErrInvalidArgument)
	}
	return platforms.Normalize(p), nil
}

func parsePlatforms(list []string) (parsed []ocispec.Platform, err error) {
	for _, platform := range list {
		p, err := parsePlatform(platform)
		if err != nil {
			return nil, err
		}
		parsed = append(parsed, p)
	}
	return parsed, nil
}

// selectVariant returns the complete variant for a platform. Without a platform it prefers the node's platform, and
// accepts any other. The error is NotFound if there is no such variant.
func selectVariant(ctx context.Context, cs content.Store, record images.Image, platform string) (variant, error) {
	wanted, err := parsePlatform(platform)
	if err != nil {
		return variant{}, err
	}
	list, err := variantsOf(ctx, cs, record.Target)
	if err != nil {
		return variant{}, fmt.Errorf("image %q: read its manifests: %w", displayName(record), err)
	}
	list = slices.DeleteFunc(list, func(v variant) bool { return v.attests() != "" || !v.complete() })
	if len(list) == 0 {
		return variant{}, incompleteError(record, errdefs.ErrNotFound)
	}
	order, best := platforms.Only(wanted), list[0]
	var have []string
	for _, v := range list {
		if have = append(have, platforms.Format(v.platform)); order.Less(v.platform, best.platform) {
			best = v
		}
	}
	if platform != "" && !order.Match(best.platform) {
		err = errdefs.ErrNotFound.WithMessage(fmt.Sprintf("image %s was found but does not provide the specified platform (%s): this node stores it for %s",
			displayName(record), platforms.Format(wanted), strings.Join(have, ", ")))
		return variant{}, call.WithReason(err, call.ReasonPlatformMissing)
	}
	return best, nil
}

func incompleteError(record images.Image, kind error) error {
	return fmt.Errorf("image %q: it is incomplete on this node; pull or load it again: %w", displayName(record), kind)
}

// Manifests describes the manifests of an image. It omits unreadable manifests.
func Manifests(ctx context.Context, s *Store, record images.Image) (described []*controlpb.ImageManifest) {
	list, _ := variantsOf(s.inNamespace(ctx), s.cfg.Client.ContentStore(), record.Target)
	for _, v := range list {
		m := describeTarget(v.desc)
		m.Platform, m.Attests, m.Available, m.ContentBytes = platforms.Format(v.platform), v.attests(), v.complete(), v.storedBytes()
		described = append(described, m)
	}
	return described
}

func describeTarget(desc ocispec.Descriptor) *controlpb.ImageManifest {
	return &controlpb.ImageManifest{Digest: desc.Digest.String(), MediaType: desc.MediaType, SizeBytes: desc.Size}
}
