package images

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// damagedLabel marks a blob that does not match its digest. The blob stays until an intact copy arrives, because its
// images can still run from their unpacked layers.
const damagedLabel = "io.muster.damaged"

// childLabel starts the name of each label with which a blob refers to another blob.
const childLabel = "containerd.io/gc.ref.content."

func markDamaged(ctx context.Context, cs content.Manager, blob digest.Digest) error {
	_, err := cs.Update(ctx, content.Info{Digest: blob, Labels: map[string]string{damagedLabel: "true"}}, "labels."+damagedLabel)
	return err
}

// markDamagedBelow marks the damaged blobs that an unreadable manifest or index refers to, so that one load replaces
// them all. It skips the blobs in seen, because BuildKit's labels form cycles.
func markDamagedBelow(ctx context.Context, cs content.Store, parent digest.Digest, seen map[digest.Digest]bool) error {
	seen[parent] = true
	info, err := cs.Info(ctx, parent)
	if err != nil {
		return err
	}
	for label, target := range info.Labels {
		child := digest.Digest(target)
		if !strings.HasPrefix(label, childLabel) || seen[child] || child.Validate() != nil {
			continue
		}
		err := markDamagedBelow(ctx, cs, child, seen)
		if err == nil && checkBlob(ctx, cs, ocispec.Descriptor{Digest: child}) != nil {
			err = markDamaged(ctx, cs, child)
		}
		if err != nil && !errdefs.IsNotFound(err) { // the node stores only some platforms
			return err
		}
	}
	return nil
}

// damagedBlobs returns the blobs that are marked as damaged.
func damagedBlobs(ctx context.Context, cs content.Manager) (list []digest.Digest, err error) {
	err = cs.Walk(ctx, func(blob content.Info) error {
		list = append(list, blob.Digest)
		return nil
	}, fmt.Sprintf("labels.%q", damagedLabel))
	return list, err
}

// replacingDamaged returns a content store in which a write replaces a damaged blob. containerd would discard the write
// as a duplicate. Writers must hold a lease.
func replacingDamaged(ctx context.Context, c *client.Client) (content.Store, error) {
	damaged, err := damagedBlobs(ctx, c.ContentStore())
	if err != nil {
		return nil, fmt.Errorf("list damaged blobs: %w", err)
	}
	if len(damaged) == 0 {
		return c.ContentStore(), nil
	}
	return replacingStore{Store: c.ContentStore(), client: c, damaged: damaged}, nil
}

type replacingStore struct {
	content.Store
	client  *client.Client
	damaged []digest.Digest
}

// Writer withholds the expected digest until the commit, so that containerd accepts the data.
func (s replacingStore) Writer(ctx context.Context, opts ...content.WriterOpt) (content.Writer, error) {
	w, err := s.Store.Writer(ctx, append(slices.Clip(opts), content.WithDescriptor(ocispec.Descriptor{}))...)
	if err != nil {
		return nil, err
	}
	return replacingWriter{Writer: w, store: s, written: digest.Canonical.Digester()}, nil
}

type replacingWriter struct {
	content.Writer
	store   replacingStore
	written digest.Digester
}

func (w replacingWriter) Write(p []byte) (int, error) {
	n, err := w.Writer.Write(p)
	_, _ = w.written.Hash().Write(p[:n]) // cannot fail
	return n, err
}

func (w replacingWriter) Commit(ctx context.Context, size int64, expected digest.Digest, opts ...content.Opt) error {
	if !slices.Contains(w.store.damaged, w.written.Digest()) {
		return w.Writer.Commit(ctx, size, expected, opts...)
	}
	old, err := w.store.Info(ctx, w.written.Digest())
	if err != nil {
		return err
	}
	if err := evict(ctx, w.store.client, old); err != nil {
		return fmt.Errorf("delete damaged blob %s: %w", old.Digest, err)
	}
	delete(old.Labels, damagedLabel)
	return w.Writer.Commit(ctx, size, expected, content.WithLabels(old.Labels))
}

// evict deletes a blob from the disk. The lease in ctx takes over the blobs and snapshots that the blob refers to.
func evict(ctx context.Context, c *client.Client, blob content.Info) error {
	lease, _ := leases.FromContext(ctx)
	for label, target := range blob.Labels {
		child := leases.Resource{ID: target, Type: "content"}
		if snapshotter, ok := strings.CutPrefix(label, "containerd.io/gc.ref.snapshot."); ok {
			child.Type = "snapshots/" + snapshotter
		} else if !strings.HasPrefix(label, childLabel) {
			continue
		}
		if err := c.LeasesService().AddResource(ctx, leases.Lease{ID: lease}, child); err != nil {
			return err
		}
	}
	// Delete removes only a record. The garbage collector removes the file once no namespace has a record of it, and
	// BuildKit keeps the manifests and configs of recent builds in a second namespace.
	namespace, _ := namespaces.Namespace(ctx)
	history := namespaces.WithNamespace(ctx, namespace+"_history")
	if err := c.ContentStore().Delete(history, blob.Digest); err != nil && !errdefs.IsNotFound(err) {
		return err
	}
	return withCollectedLease(ctx, c, func(ctx context.Context) error { return c.ContentStore().Delete(ctx, blob.Digest) })
}

// withCollectedLease calls f with a new lease. It then ends the lease, and waits for containerd's garbage collection.
func withCollectedLease(ctx context.Context, c *client.Client, f func(context.Context) error) error {
	lease, err := c.LeasesService().Create(ctx, leases.WithRandomID(), leases.WithExpiration(24*time.Hour))
	if err != nil {
		return err
	}
	err = f(leases.WithLease(ctx, lease.ID))
	errDelete := c.LeasesService().Delete(context.WithoutCancel(ctx), lease, leases.SynchronousDelete)
	return cmp.Or(err, errDelete)
}
