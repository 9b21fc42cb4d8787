package images

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/images/archive"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"

	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/image"
)

// Save writes images as a tar that is both a docker-archive and an OCI layout, with the layers for
// this node's platform. A name without a tag selects all tags of its repository, and an ID selects
// all names of its image. Nothing is written if any image is missing.
func Save(ctx context.Context, s *Store, names []string, w io.Writer) error {
	if len(names) == 0 || len(names) > id.Most {
		return fmt.Errorf("%d images to save: specify 1 to %d: %w", len(names), id.Most, errdefs.ErrInvalidArgument)
	}
	ctx = s.inNamespace(ctx)
	var all []images.Image
	for _, name := range names {
		found, err := toSave(ctx, s.records(), name)
		if err != nil {
			return err
		}
		for _, record := range found {
			if !slices.ContainsFunc(all, func(other images.Image) bool { return other.Name == record.Name }) {
				all = append(all, record)
			}
		}
	}
	release, err := leaseContent(ctx, s, all)
	if err != nil {
		return err
	}
	defer release()
	cs := s.cfg.Client.ContentStore()
	for _, record := range all { // check first: the export would silently skip missing parts of this platform
		if _, _, err := platformManifest(ctx, cs, record); err != nil {
			return err
		}
	}
	return archive.Export(ctx, cs, w, archive.WithImages(withoutDuplicates(all)), archive.WithPlatform(platforms.Default()), archive.WithSkipMissing(cs))
}

func toSave(ctx context.Context, rs records, name string) ([]images.Image, error) {
	if r, err := image.Parse(name); err == nil && r.Tag == "" && !r.IsPinned() {
		if found, err := rs.tags(ctx, r); !errdefs.IsNotFound(err) {
			return found, err
		}
	}
	return rs.match(ctx, name)
}

// leaseContent keeps the content of images until release is called, even if they are removed.
func leaseContent(ctx context.Context, s *Store, list []images.Image) (release func(), err error) {
	ctx, done, err := s.cfg.Client.WithLease(ctx)
	if err != nil {
		return nil, fmt.Errorf("lease images: %w", err)
	}
	release = func() { _ = done(context.WithoutCancel(ctx)) } // the lease also expires automatically
	lease, _ := leases.FromContext(ctx)
	for _, record := range list {
		resource := leases.Resource{Type: "content", ID: record.Target.Digest.String()}
		if err := s.cfg.Client.LeasesService().AddResource(ctx, leases.Lease{ID: lease}, resource); err != nil {
			release()
			return nil, fmt.Errorf("lease images: %w", err)
		}
	}
	return release, nil
}
