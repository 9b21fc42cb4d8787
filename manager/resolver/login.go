package resolver

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/containerd/containerd/v2/core/remotes/docker"
	remoteerrors "github.com/containerd/containerd/v2/core/remotes/errors"
	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/image"
)

// CheckLogin verifies a login against its registry, by default Docker Hub. Unauthenticated means that the registry
// rejected the login. Unavailable means that the registry could not be queried.
func (r *Resolver) CheckLogin(ctx context.Context, auth string) error {
	login, err := credential.Parse(auth)
	if err != nil {
		return err
	}
	host := credential.Host(cmp.Or(login.ServerAddress, credential.HubAddress))
	// In an image name, a first component without a dot or port is a Docker Hub user. Reject such a
	// host name, so that the password is not sent to Docker Hub.
	ref, err := image.Parse(host + "/any")
	if err != nil || ref.Registry() != host && host != credential.Host(credential.HubAddress) {
		return fmt.Errorf("registry %s: use a host name with a dot or a port: %w", text.Quote(login.ServerAddress), errdefs.ErrInvalidArgument)
	}
	registry := r.open(ctx, ref, login)
	origin, err := registry.Origin()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, registry.Timeout)
	defer cancel()
	if err = logIn(ctx, origin); err == nil {
		return nil
	}
	rejection := registry.Refusal(err)
	if errdefs.IsPermissionDenied(rejection) {
		return errdefs.ErrUnauthenticated.WithMessage(fmt.Sprintf("login to %s failed: unauthorized: incorrect username or password", ref.Registry()))
	}
	return rejection
}

// logIn requests the root of a registry's API.
func logIn(ctx context.Context, host docker.RegistryHost) error {
	response, err := get(ctx, host, host.Path+"/")
	if err == nil {
		_ = response.Body.Close()
	}
	return err
}

// get requests a path and retries once after an authentication challenge. Any status but 200 is an error.
func get(ctx context.Context, host docker.RegistryHost, path string) (*http.Response, error) {
	for challenged := false; ; challenged = true {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, host.Scheme+"://"+host.Host+path, nil)
		if err != nil {
			return nil, err
		}
		if host.Header != nil {
			request.Header = host.Header.Clone()
		}
		if err := host.Authorizer.Authorize(ctx, request); err != nil {
			return nil, err
		}
		response, err := host.Client.Do(request)
		if err != nil {
			return nil, err
		}
		if response.StatusCode == http.StatusOK {
			return response, nil
		}
		_ = response.Body.Close()
		if response.StatusCode != http.StatusUnauthorized || challenged {
			return nil, remoteerrors.NewUnexpectedStatusErr(response)
		}
		if err := host.Authorizer.AddResponses(ctx, []*http.Response{response}); err != nil {
			return nil, err
		}
	}
}
