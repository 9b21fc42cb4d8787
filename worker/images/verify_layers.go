package images

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/identity"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/internal/image/snapshotdir"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/worker/images/internal/mend"
)

// verifyLayers repairs those layers of a manifest that are unpacked, base layer first.
func (v *verifier) verifyLayers(ctx context.Context, manifest ocispec.Manifest, result *controlpb.VerifyImagesResponse) error {
	diffIDs, err := images.RootFS(ctx, v.store.cfg.Client.ContentStore(), manifest.Config)
	if err != nil {
		return fmt.Errorf("read its config: %w", err)
	}
	blobs := slices.DeleteFunc(slices.Clone(manifest.Layers), func(blob ocispec.Descriptor) bool { return !images.IsLayerType(blob.MediaType) })
	if len(diffIDs) != len(blobs) {
		return fmt.Errorf("its config lists %d layers, and its manifest %d", len(diffIDs), len(blobs))
	}
	for i, blob := range blobs {
		l := unpackedLayer{store: v.store, blob: blob, diffID: diffIDs[i], chainID: identity.ChainID(diffIDs[:i+1]), parent: identity.ChainID(diffIDs[:i])}
		if v.intactLayers[l.chainID] {
			continue
		}
		err := withCollectedLease(ctx, v.store.cfg.Client, func(ctx context.Context) error {
			repaired, err := l.repair(ctx)
			result.RepairedFiles += uint32(repaired)
			return err
		})
		if err != nil {
			return fmt.Errorf("layer %s: %w", blob.Digest, err)
		}
		v.intactLayers[l.chainID] = true
	}
	return nil
}

// unpackedLayer is a committed snapshot and the blob that it should contain.
type unpackedLayer struct {
	store *Store
	blob  ocispec.Descriptor
	// chainID and parent are snapshot keys. parent is empty for a base layer.
	diffID, chainID, parent digest.Digest
}

// repair corrects the snapshot, if it exists, and returns the number of corrected files. It works in place, because
// containerd cannot replace a snapshot that containers or other layers are based on.
// The temporary snapshots belong to the lease in ctx.
func (l unpackedLayer) repair(ctx context.Context) (repaired int, err error) {
	defer l.store.records().lock("layer " + l.chainID.String())()
	// The view is never mounted. Without an ID mapping, the snapshotter would read the owner from the layer's
	// directory, which may be lost.
	view, err := l.snapshots().View(ctx, "verify-"+id.New(), l.chainID.String(), client.WithRemapperLabels(0, 0, 0, 0, 1))
	if errdefs.IsNotFound(err) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	dir, err := snapshotdir.Top(view)
	if err != nil {
		return 0, err
	}
	fresh, err := l.unpackCopy(ctx)
	if err != nil {
		return 0, err
	}
	if err := restoreLayerDir(dir); err != nil {
		return 0, err
	}
	if repaired, err = mend.Tree(dir, fresh); err != nil || repaired == 0 {
		return repaired, err
	}
	return repaired, snapshotdir.Sync(dir, time.Time{})
}

// unpackCopy unpacks the blob into a new snapshot, and returns its directory.
func (l unpackedLayer) unpackCopy(ctx context.Context) (dir string, err error) {
	mounts, err := l.snapshots().Prepare(ctx, "verify-"+id.New(), l.parent.String())
	if err != nil {
		return "", err
	}
	applied, err := l.store.cfg.Client.DiffService().Apply(ctx, l.blob, mounts)
	if err != nil {
		return "", fmt.Errorf("unpack it for comparison: %w", err)
	}
	// A crafted image could otherwise overwrite the layer of another image by listing its diff ID.
	if applied.Digest != l.diffID {
		return "", fmt.Errorf("its content is %s, but the image's config lists %s", applied.Digest, l.diffID)
	}
	return snapshotdir.Top(mounts)
}

func (l unpackedLayer) snapshots() snapshots.Snapshotter {
	return l.store.cfg.Client.SnapshotService(l.store.cfg.Snapshotter)
}

// restoreLayerDir creates a lost directory snapshots/ID/fs with the snapshotter's permissions.
func restoreLayerDir(dir string) error {
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return os.Chmod(dir, 0o755)
}
