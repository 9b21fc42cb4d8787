package images

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/core/diff"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/pkg/rootfs"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/worker/internal/imageconfig"
)

// CommitOptions describe an image that is created from a container.
type CommitOptions struct {
	// Name has the same format as the name parameter of [Create].
	Name string
	// Base is the container's image, but with the new image's configuration. Snapshot is the snapshot key of the
	// container's file system.
	Base     Definition
	Snapshot string
	// Changes are Dockerfile instructions that modify the configuration.
	Changes []string
	// Author, Comment and Command are recorded in the history.
	Author, Comment string
	Command         []string
	// Quiesce calls read, and keeps the container's file system from changing until read returns.
	Quiesce func(read func() error) error
}

// Commit creates an image with a container's changes as an additional layer, and returns its ID.
func Commit(ctx context.Context, s *Store, o CommitOptions) (_ digest.Digest, err error) {
	d := o.Base
	if _, err := parseOptionalTag(o.Name); err != nil {
		return "", err
	}
	if d.Config.Config, err = imageconfig.Apply(d.Config.Config, o.Changes); err != nil {
		return "", err
	}
	ctx, done, err := s.cfg.Client.WithLease(s.inNamespace(ctx))
	if err != nil {
		return "", fmt.Errorf("commit: %w", err)
	}
	defer func() { _ = done(context.WithoutCancel(ctx)) }()
	var layer ocispec.Descriptor
	err = o.Quiesce(func() (err error) {
		layer, err = rootfs.CreateDiff(ctx, o.Snapshot, s.cfg.Client.SnapshotService(s.cfg.Snapshotter), s.cfg.Client.DiffService(),
			diff.WithMediaType(ocispec.MediaTypeImageLayerGzip))
		return err
	})
	if err != nil {
		return "", fmt.Errorf("commit: %w", err)
	}
	diffID, err := images.GetDiffID(ctx, s.cfg.Client.ContentStore(), layer)
	if err != nil {
		return "", fmt.Errorf("commit: %w", err)
	}
	d.Layers = append(d.Layers, layer)
	addHistory(&d.Config, diffID, o)
	return Create(ctx, s, o.Name, d)
}

func addHistory(config *dockerspec.DockerOCIImage, diffID digest.Digest, o CommitOptions) {
	if len(config.History) == 0 { // a history needs an entry for each layer
		config.History = make([]ocispec.History, len(config.RootFS.DiffIDs))
	}
	config.Created, config.Author = new(time.Now().UTC()), o.Author
	config.RootFS.DiffIDs = append(config.RootFS.DiffIDs, diffID)
	config.History = append(config.History, ocispec.History{
		Created: config.Created, CreatedBy: strings.Join(o.Command, " "), Author: o.Author, Comment: o.Comment,
	})
}
