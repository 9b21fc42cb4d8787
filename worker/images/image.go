package images

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/platforms"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/identity"
)

// Image is an image that is unpacked on this node.
type Image struct {
	// Name is the full reference that the image is stored under, REPOSITORY@DIGEST. An image without a repository has a
	// placeholder as its REPOSITORY.
	Name string
	// Digest is the digest of the manifest or index that the name resolves to.
	Digest digest.Digest
	// ChainID is the key of the snapshot that containers are created from.
	ChainID string
	// CreatedAt is when the image was built, or zero if unknown.
	CreatedAt time.Time
	// Config is the image's process configuration. Unlike the OCI type, it includes Docker's health
	// check.
	Config dockerspec.DockerOCIImageConfig
	// Platform is OS/ARCH[/VARIANT] as the image declares it. Only [Resolve] returns an image that is not for
	// the node's platform.
	Platform string
	// Author names the writer of the tag, with a phrase such as "user alice". Only [Resolve] sets it. It is empty if an
	// admin or a pull from a registry wrote the tag.
	Author string
}

// describe reads the config of an image for this node's platform.
func describe(ctx context.Context, handle client.Image) (*Image, error) {
	desc, err := handle.Config(ctx)
	if err != nil {
		return nil, fmt.Errorf("find its config: %w", err)
	}
	blob, err := content.ReadBlob(ctx, handle.ContentStore(), desc)
	if err != nil {
		return nil, fmt.Errorf("read its config: %w", err)
	}
	var config dockerspec.DockerOCIImage
	if err := json.Unmarshal(blob, &config); err != nil {
		return nil, fmt.Errorf("parse its config: %w", err)
	}
	img := &Image{
		Name:    handle.Name(),
		Digest:  handle.Target().Digest,
		ChainID: identity.ChainID(config.RootFS.DiffIDs).String(),
		Config:  config.Config,
	}
	if config.Architecture != "" {
		img.Platform = platforms.Format(platforms.Normalize(config.Platform))
	}
	if config.Created != nil {
		img.CreatedAt = *config.Created
	}
	return img, nil
}
