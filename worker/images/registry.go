package images

import (
	"context"
	"errors"
	"strings"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/containerd/v2/core/remotes/docker"
	remoteerrors "github.com/containerd/containerd/v2/core/remotes/errors"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/internal/registryhosts"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/image"
)

// fromRegistry pulls r and stores it under its digest.
func (s *Store) fromRegistry(ctx context.Context, r image.Ref, platform ocispec.Platform, auth string, progress func(Progress)) (images.Image, error) {
	login, err := credential.Parse(auth)
	if err != nil {
		return images.Image{}, err
	}
	record, err := s.pull(ctx, r, platform, registryOf(ctx, s.cfg.CertsDir, r, login), s.cfg.Stall, progress)
	if err != nil && strings.Contains(err.Error(), "no match for platform") { // containerd has no type for this error
		return images.Image{}, errdefs.ErrNotFound.WithMessage("no matching manifest for " + platforms.Format(platform) + " in the manifest list entries")
	}
	if err != nil {
		return images.Image{}, registryError(r, err)
	}
	return record, nil
}

// registryOf returns a resolver for registries and for the mirrors configured in hosts.toml.
func registryOf(ctx context.Context, certsDir string, r image.Ref, login credential.Login) remotes.Resolver {
	return docker.NewResolver(docker.ResolverOptions{Hosts: registryhosts.New(ctx, certsDir, r.Registry(), login)})
}

func registryError(r image.Ref, err error) error {
	answer, _ := errors.AsType[remoteerrors.ErrUnexpectedStatus](err)
	return &image.Refusal{
		Registry: r.Registry(), Err: err, StatusCode: answer.StatusCode,
		Unauthorized: errors.Is(err, docker.ErrInvalidAuthorization),
	}
}
