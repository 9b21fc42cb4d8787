package images

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/image"
)

// Tag adds the name NAME[:TAG] to the image that source resolves to. No registry has the image under that name, so the
// image is marked as loaded until it is pushed.
func Tag(ctx context.Context, s *Store, source, name string) error {
	r, err := parseTag(name)
	if err != nil {
		return err
	}
	ctx = s.inNamespace(ctx)
	found, err := s.records().match(ctx, source)
	if err != nil {
		return err
	}
	defer s.changed.Notify()
	_, err = s.bindAll(ctx, "tag", []archiveEntry{{r, found[0].Target}})
	return err
}

// parseTag parses a reference that must not have a digest.
func parseTag(name string) (image.Ref, error) {
	r, err := image.Parse(name)
	if err == nil && (r.IsPinned() || r.FamiliarName() == "sha256") {
		err = fmt.Errorf("image %q: must be NAME[:TAG], without a digest: %w", name, errdefs.ErrInvalidArgument)
	}
	return r, err
}
