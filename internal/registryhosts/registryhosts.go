// Package registryhosts configures containerd's registry client with a user's login.
package registryhosts

import (
	"context"
	"fmt"
	"net/http"

	"github.com/containerd/containerd/v2/core/remotes/docker"
	"github.com/containerd/containerd/v2/core/remotes/docker/config"

	"github.com/muster/muster/proto/credential"
)

// New returns the endpoints of a registry and of the mirrors that hosts.toml in certsDir configures. Only the
// registry receives the login.
func New(ctx context.Context, certsDir, registry string, login credential.Login) docker.RegistryHosts {
	configured := config.ConfigureHosts(ctx, config.HostOptions{
		HostDir: config.HostDirFromRoot(certsDir),
		Credentials: func(host string) (user, secret string, err error) {
			user, secret = login.For(registry, host)
			return user, secret, nil
		},
	})
	if login.RegistryToken == "" {
		return configured
	}
	return func(name string) ([]docker.RegistryHost, error) {
		hosts, err := configured(name)
		for i, h := range hosts {
			if _, secret := login.For(registry, h.Host); secret != "" {
				hosts[i].Authorizer = bearer{h.Host, login.RegistryToken}
			}
		}
		return hosts, err
	}
}

// bearer presents a token that the registry itself accepts. containerd's authorizer would send it to the
// token server as a refresh token.
type bearer struct{ host, token string }

// Authorize adds the token, unless the registry has directed the request to another host.
func (b bearer) Authorize(_ context.Context, r *http.Request) error {
	if r.URL.Host == b.host {
		r.Header.Set("Authorization", "Bearer "+b.token)
	}
	return nil
}

// AddResponses fails, because a rejected token cannot be renewed.
func (b bearer) AddResponses(context.Context, []*http.Response) error {
	return fmt.Errorf("%s rejected the registry token: %w", b.host, docker.ErrInvalidAuthorization)
}
