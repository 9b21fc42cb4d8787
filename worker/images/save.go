package images

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/images/archive"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/image"
)

// Save writes images as a tar that is both a docker-archive and an OCI layout, with the platforms that
// the node stores. A name without a tag selects all tags of its repository, and an ID selects
// its image without any name. Nothing is written if any image is missing.
func Save(ctx context.Context, s *Store, names []string, w io.Writer) error {
	return SavePlatforms(ctx, s, names, nil, w)
}

// SavePlatforms is like [Save], but writes only the wanted platforms, which every image must have.
func SavePlatforms(ctx context.Context, s *Store, names, wanted []string, w io.Writer) error {
	parsed, err := parsePlatforms(wanted)
	if err != nil {
		return err
	}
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
	release, err := s.leaseContent(ctx, all)
	if err != nil {
		return err
	}
	defer release()
	cs := s.cfg.Client.ContentStore()
	all = withoutDuplicates(withoutFormerRepositories(all))
	options := []archive.ExportOpt{archive.WithSkipMissing(cs), archive.WithPlatform(nativeFirst{platforms.Default()})}
	if len(parsed) > 0 {
		options = append(options, archive.WithPlatform(platforms.Ordered(parsed...)))
	}
	for _, record := range all {
		if record.Target, err = savedTarget(ctx, cs, record, wanted); err != nil {
			return err
		}
		if isDangling(record) {
			// Drop the annotations, because they may contain the name under which the image was loaded.
			record.Target.Annotations = nil
			options = append(options, archive.WithManifest(record.Target))
		} else {
			options = append(options, archive.WithManifest(record.Target, record.Name))
		}
	}
	if err := archive.Export(ctx, cs, w, options...); err != nil {
		return err
	}
	for _, record := range all {
		s.emit(ctx, "save", record)
	}
	return nil
}

// savedTarget returns the index or manifest to save. It checks that the content is complete, because the export
// would silently skip missing parts.
func savedTarget(ctx context.Context, cs content.Store, record images.Image, wanted []string) (ocispec.Descriptor, error) {
	v, err := exportedVariant(ctx, cs, record, "")
	for i := 0; err == nil && i < len(wanted); i++ {
		v, err = exportedVariant(ctx, cs, record, wanted[i])
	}
	// Save a single manifest if only one platform is wanted, or if the image is stored only for a foreign platform. The
	// reason is that the tar is also a docker-archive. That format can list only one manifest of an index, and the node
	// must have that manifest.
	if len(wanted) == 1 || len(wanted) == 0 && !platforms.Default().Match(v.platform) {
		return v.desc, err
	}
	return record.Target, err
}

// nativeFirst matches every platform, and prefers the node's platform.
type nativeFirst struct{ platforms.MatchComparer }

func (nativeFirst) Match(ocispec.Platform) bool { return true }

func toSave(ctx context.Context, rs records, name string) ([]images.Image, error) {
	if r, err := image.Parse(name); err == nil && r.Tag == "" && !r.IsPinned() {
		if found, err := rs.tags(ctx, r); !errdefs.IsNotFound(err) {
			return found, err
		}
	}
	found, err := rs.match(ctx, name)
	if err != nil || !strings.HasPrefix(found[0].Target.Digest.Encoded(), strings.TrimPrefix(name, "sha256:")) {
		return found, err
	}
	// As in Docker, an ID selects no name, so that loading the archive moves no tag.
	unnamed := found[0]
	unnamed.Name = danglingPrefix + unnamed.Target.Digest.String()
	return []images.Image{unnamed}, nil
}

// leaseContent keeps the content of images until release is called, even if the images are removed.
func (s *Store) leaseContent(ctx context.Context, list []images.Image) (release func(), err error) {
	ctx, done, err := s.cfg.Client.WithLease(ctx)
	if err != nil {
		return nil, fmt.Errorf("lease images: %w", err)
	}
	release = func() { _ = done(context.WithoutCancel(ctx)) } // if this fails, the lease expires later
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
