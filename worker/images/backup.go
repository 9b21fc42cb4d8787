package images

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/containerd/containerd/v2/core/images/archive"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
)

// Archives exports and imports images for backups. Unlike [Save] and [Store.Load], it selects an image by its digest,
// never changes that digest, and does not count as a user's action. Each method takes one or more names of one digest.
type Archives struct{ Store *Store }

// Export writes an archive that [Store.Load] also accepts.
func (a Archives) Export(ctx context.Context, names []*clusterpb.NodeImage, w io.Writer) error {
	s, content := a.Store, names[0].GetDigest()
	ctx = s.inNamespace(ctx)
	found, err := s.records().List(ctx, fmt.Sprintf("target.digest==%q", content))
	if err != nil {
		return fmt.Errorf("list images: %w", err)
	}
	if len(found) == 0 {
		return fmt.Errorf("image %s is not on this node: %w", content, errdefs.ErrNotFound)
	}
	release, err := s.leaseContent(ctx, found[:1])
	if err != nil {
		return err
	}
	defer release()
	cs, target := s.cfg.Client.ContentStore(), found[0].Target
	v, err := exportedVariant(ctx, cs, found[0], "") // the export would silently skip missing parts
	if err != nil {
		return err
	}
	var tags []string
	for _, i := range names {
		if r, err := image.Parse(i.GetName()); err == nil {
			tags = append(tags, r.Name())
		}
	}
	target.Annotations = nil // they may contain another name
	return archive.Export(ctx, cs, w, archive.WithManifest(target, tags...),
		archive.WithSkipMissing(cs), archive.WithPlatform(nativeFirst{platforms.Only(v.platform)}))
}

// Import stores the image of an archive under the given names. An image for another platform is stored but not
// unpacked, so that other nodes can fetch it.
func (a Archives) Import(ctx context.Context, names []*clusterpb.NodeImage, r io.Reader) error {
	s := a.Store
	ctx, done, err := s.cfg.Client.WithLease(s.inNamespace(ctx))
	if err != nil {
		return fmt.Errorf("import image: %w", err)
	}
	defer func() { _ = done(context.WithoutCancel(ctx)) }() // if this fails, the lease expires later
	list, err := s.receiveArchive(ctx, r)
	if err != nil {
		return err
	}
	target := list[0].target
	if target.Digest.String() != names[0].GetDigest() {
		return fmt.Errorf("the backup contains image %s instead of %s: %w", target.Digest, names[0].GetDigest(), errdefs.ErrDataLoss)
	}
	if err := setChildLabels(ctx, s.cfg.Client.ContentStore(), target); err != nil {
		return err
	}
	if _, err := s.unpackEntry(ctx, list[0].record(), nil); err != nil {
		return incompleteArchiveError(err)
	}
	defer s.changed.Notify()
	for _, i := range names {
		if err := s.restoreName(ctx, i, target); err != nil {
			return err
		}
	}
	return nil
}

// restoreName recreates an admin's tag with its original time, so that it never takes precedence over a later build.
// Any other name is stored like a copy from another node.
func (s *Store) restoreName(ctx context.Context, i *clusterpb.NodeImage, target ocispec.Descriptor) error {
	r, err := image.Parse(i.GetName())
	if err != nil {
		return err
	}
	rs := s.records()
	if _, err := rs.adopt(WithAuthor(ctx, peerAuthor), r, target, true); err != nil || r.IsPinned() || i.GetTaggedAt() == 0 {
		return err
	}
	defer rs.lock(r.Name())()
	record, err := rs.Get(ctx, r.Name())
	if err != nil || record.Labels[taggedAtLabel] != "" {
		return err
	}
	record.Target = target
	labels := map[string]string{loadedLabel: "true", taggedAtLabel: strconv.FormatInt(i.GetTaggedAt(), 10)}
	record.Labels = withBuiltFor(labels, i.GetBuiltFor())
	_, err = rs.put(ctx, record)
	return err
}
