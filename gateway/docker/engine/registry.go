package engine

import (
	"context"
	"net/http"

	"github.com/moby/moby/api/types/registry"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/image"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// auth verifies registry credentials. The client, not the daemon, then stores them.
func (h handlers) auth(ctx context.Context, c *rest.Call) error {
	var body struct {
		credential.Login
		// Clients send these from their config.json. Docker ignores them too.
		Auth, Email string
	}
	if err := c.Decode(&body); err != nil {
		return err
	}
	if _, secret := body.UserAndSecret(); secret == "" {
		return rest.Invalidf("login requires a password or an identitytoken")
	}
	if _, err := h.local.CheckLogin(ctx, &nodepb.CheckLoginRequest{RegistryAuth: body.Header()}); err != nil {
		return err
	}
	return c.JSON(http.StatusOK, registry.AuthResponse{Status: "Login Succeeded"})
}

// distribution returns an image's digest and platforms. Docker's clients use them to pin a service's image.
func (h handlers) distribution(ctx context.Context, c *rest.Call) error {
	login, err := c.RegistryAuth()
	if err != nil {
		return err
	}
	r, err := h.local.ResolveImage(ctx, &nodepb.ResolveImageRequest{Image: c.Name, RegistryAuth: login})
	if err != nil {
		return err
	}
	pinned, err := image.Parse(r.GetImage().GetPinned())
	if err != nil {
		return err
	}
	out := registry.DistributionInspect{Descriptor: ocispec.Descriptor{Digest: pinned.Digest}, Platforms: []ocispec.Platform{}}
	for _, p := range r.GetImage().GetPlatforms() {
		out.Platforms = append(out.Platforms, ocispec.Platform{OS: p.GetOs(), Architecture: p.GetArchitecture()})
	}
	return c.JSON(http.StatusOK, out)
}
