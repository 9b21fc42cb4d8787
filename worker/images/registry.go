package images

import (
	"context"
	"strings"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/internal/image/logins"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/image"
)

// fromRegistry pulls r with the first login that the registry accepts for it, or else anonymously, and stores it under
// its digest.
func (s *Store) fromRegistry(ctx context.Context, r image.Ref, platform ocispec.Platform, auth string, progress func(Progress)) (record images.Image, _ error) {
	anonymous, err := logins.Try(auth, func(login credential.Login) (err error) {
		record, err = s.pullAs(ctx, r, platform, login, progress)
		return err
	})
	if anonymous {
		s.cfg.Log.WarnContext(ctx, "pulled image anonymously, because the registry rejected the login", "image", r.Name())
	}
	return record, err
}

func (s *Store) pullAs(ctx context.Context, r image.Ref, platform ocispec.Platform, login credential.Login, progress func(Progress)) (images.Image, error) {
	registry := s.registries.Open(ctx, s.cfg.CertsDir, r.Registry(), login)
	record, err := s.pull(ctx, r, platform, registry, s.cfg.RegistryStall, progress)
	if err != nil && strings.Contains(err.Error(), "no match for platform") { // containerd has no type for this error
		return images.Image{}, errdefs.ErrNotFound.WithMessage("no matching manifest for " + platforms.Format(platform) + " in the manifest list entries")
	}
	if err != nil {
		return images.Image{}, registry.Refusal(err)
	}
	return record, nil
}
