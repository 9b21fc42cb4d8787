package images

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/proto/image"
)

// Definition is an image for one platform.
type Definition struct {
	// Config must have one entry in RootFS.DiffIDs for each layer.
	Config dockerspec.DockerOCIImage
	// Layers are blobs in the node's content store, base layer first.
	Layers []ocispec.Descriptor
	// Parent is the ID of the image that this one is based on, if any.
	Parent digest.Digest
}

// Read returns the definition of a local image, as a base for [Create]. The name and the platform have the same meaning
// as in [Resolve].
func Read(ctx context.Context, s *Store, name, platform string) (Definition, error) {
	ctx = s.inNamespace(ctx)
	found, err := s.records().match(ctx, name)
	if err != nil {
		return Definition{}, err
	}
	cs := s.cfg.Client.ContentStore()
	v, err := selectVariant(ctx, cs, found[0], platform)
	if err != nil {
		return Definition{}, err
	}
	d := Definition{Layers: v.manifest.Layers, Parent: found[0].Target.Digest}
	if err := readJSON(ctx, cs, v.manifest.Config, &d.Config); err != nil {
		return Definition{}, fmt.Errorf("image %q: read its config: %w", name, err)
	}
	return d, nil
}

// Create stores and unpacks a new image, and returns its ID. The name is NAME[:TAG], or empty for an untagged image. A
// tagged image is marked as loaded, like an image from an archive. The caller must hold a containerd lease on new
// layers until Create returns. The node never removes the image automatically.
func Create(ctx context.Context, s *Store, name string, d Definition) (digest.Digest, error) {
	ref, err := parseOptionalTag(name)
	if err != nil {
		return "", err
	}
	ctx, done, err := s.cfg.Client.WithLease(s.inNamespace(ctx))
	if err != nil {
		return "", fmt.Errorf("create image: %w", err)
	}
	defer func() { _ = done(context.WithoutCancel(ctx)) }()
	target, err := writeManifest(ctx, s.cfg.Client.ContentStore(), d)
	if err != nil {
		return "", fmt.Errorf("create image: %w", err)
	}
	if _, err := s.unpackVariant(ctx, images.Image{Name: danglingPrefix + target.Digest.String(), Target: target}, variant{desc: target}); err != nil {
		return "", err
	}
	defer s.changed.Notify()
	if _, err = s.records().keep(ctx, target); err == nil && name != "" {
		_, err = s.bindAll(ctx, "tag", []archiveEntry{{ref, target}})
	}
	return target.Digest, err
}

// parseOptionalTag is like parseTag, but returns the zero value for an empty name.
func parseOptionalTag(name string) (image.Ref, error) {
	if name == "" {
		return image.Ref{}, nil
	}
	return parseTag(name)
}

// writeManifest stores the config and the manifest of an image.
func writeManifest(ctx context.Context, cs content.Store, d Definition) (ocispec.Descriptor, error) {
	config, err := writeJSON(ctx, cs, ocispec.MediaTypeImageConfig, struct {
		dockerspec.DockerOCIImage
		Parent digest.Digest `json:"parent,omitempty"` // as in Docker's own format
	}{d.Config, d.Parent})
	if err != nil {
		return config, err
	}
	manifest := ocispec.Manifest{
		Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: ocispec.MediaTypeImageManifest, Config: config, Layers: []ocispec.Descriptor{},
	}
	for _, layer := range d.Layers {
		switch layer.MediaType { // convert Docker's media types, because some tools reject them in an OCI manifest
		case images.MediaTypeDockerSchema2LayerGzip:
			layer.MediaType = ocispec.MediaTypeImageLayerGzip
		case images.MediaTypeDockerSchema2Layer:
			layer.MediaType = ocispec.MediaTypeImageLayer
		}
		manifest.Layers = append(manifest.Layers, layer)
	}
	target, err := writeJSON(ctx, cs, manifest.MediaType, manifest)
	if err != nil {
		return target, err
	}
	_, err = images.SetChildrenLabels(cs, images.ChildrenHandler(cs))(ctx, target)
	return target, err
}

func writeJSON[T any](ctx context.Context, cs content.Ingester, mediaType string, v T) (ocispec.Descriptor, error) {
	raw, err := json.Marshal(v)
	if err != nil {
		return ocispec.Descriptor{}, err
	}
	desc := ocispec.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(raw), Size: int64(len(raw))}
	return desc, content.WriteBlob(ctx, cs, desc.Digest.String(), bytes.NewReader(raw), desc)
}
