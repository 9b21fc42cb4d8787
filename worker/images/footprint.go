package images

import (
	"context"
	"fmt"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/identity"
)

// Footprint has the sizes of layers on disk, in bytes. The key of a blob is its digest. The key of an unpacked layer is
// its chain ID with a prefix, because the chain ID can equal the digest of an uncompressed blob.
type Footprint map[string]int64

// Bytes returns the total size.
func (f Footprint) Bytes() (total int64) {
	for _, size := range f {
		total += size
	}
	return total
}

// UnpackedFootprint measures the unpacked layers of an image for this node's platform.
func UnpackedFootprint(ctx context.Context, s *Store, record images.Image) Footprint {
	ctx = s.inNamespace(ctx)
	diffIDs, _ := client.NewImage(s.cfg.Client, record).RootFS(ctx) // the image may be damaged, or for another platform
	f := make(Footprint)
	for _, chainID := range identity.ChainIDs(diffIDs) {
		f.addUnpacked(ctx, s, chainID)
	}
	return f
}

// LeasedFootprint measures the layers that a lease keeps and that images may share.
func LeasedFootprint(ctx context.Context, s *Store, lease string) (Footprint, error) {
	ctx = s.inNamespace(ctx)
	resources, err := s.cfg.Client.LeasesService().ListResources(ctx, leases.Lease{ID: lease})
	if err != nil && !errdefs.IsNotFound(err) {
		return nil, fmt.Errorf("read lease %s: %w", lease, err)
	}
	f := make(Footprint)
	for _, r := range resources {
		switch id, err := digest.Parse(r.ID); {
		case err != nil: // a snapshot that belongs to no image
		case r.Type == "content":
			f.addBlob(ctx, s, id)
		default:
			f.addUnpacked(ctx, s, id)
		}
	}
	return f, nil
}

// addBlob adds a blob if it is stored.
func (f Footprint) addBlob(ctx context.Context, s *Store, blob digest.Digest) {
	if info, err := s.cfg.Client.ContentStore().Info(ctx, blob); err == nil {
		f[blob.String()] = info.Size
	}
}

// addUnpacked adds a layer if it is unpacked. containerd has recorded its size, so no files are read.
func (f Footprint) addUnpacked(ctx context.Context, s *Store, chainID digest.Digest) {
	if used, err := s.cfg.Client.SnapshotService(s.cfg.Snapshotter).Usage(ctx, chainID.String()); err == nil {
		f["unpacked/"+chainID.String()] = used.Size
	}
}
