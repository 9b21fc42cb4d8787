package registryhosts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/containerd/v2/core/remotes/docker"
	remoteerrors "github.com/containerd/containerd/v2/core/remotes/errors"
	"github.com/containerd/errdefs"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/proto/image"
)

// Registry is a registry with its mirrors. It implements [remotes.Resolver]. Only Resolve has a time limit, so the
// caller must detect a stalled transfer.
type Registry struct {
	// Timeout is how long each host may take to resolve a name.
	Timeout time.Duration

	client *Client
	name   string
	// hosts lists the mirrors and then the registry. If the configuration is invalid, err is set instead.
	hosts []docker.RegistryHost
	err   error
	// throttled is set once the registry itself, not a mirror, has rate-limited a request.
	throttled atomic.Pointer[throttledError]
}

// Origin returns the registry's own endpoint.
func (r *Registry) Origin() (docker.RegistryHost, error) {
	if r.err != nil {
		return docker.RegistryHost{}, r.err
	}
	return r.endpoint(r.hosts[len(r.hosts)-1], false), nil
}

// Hosts returns the endpoints to read from, in the order to try them.
func (r *Registry) Hosts() (hosts []docker.RegistryHost, _ error) {
	var demoted []docker.RegistryHost
	for i, h := range r.hosts {
		if mirror := i < len(r.hosts)-1; mirror && r.client.isDemoted(h.Host) {
			demoted = append(demoted, r.endpoint(h, mirror))
		} else {
			hosts = append(hosts, r.endpoint(h, mirror))
		}
	}
	return append(hosts, demoted...), r.err
}

func (r *Registry) isOrigin(host string) bool { return host == r.hosts[len(r.hosts)-1].Host }

// demote records that a host has timed out, if it is a mirror.
func (r *Registry) demote(host string) {
	if !r.isOrigin(host) {
		r.client.unresponsive.Store(host, time.Now())
	}
}

// endpoint returns h with its HTTP transport wrapped in a [transport].
func (r *Registry) endpoint(h docker.RegistryHost, mirror bool) docker.RegistryHost {
	client := *h.Client
	client.Transport = &transport{next: client.Transport, registry: r, host: h.Host, mirror: mirror}
	h.Client = &client
	return h
}

func resolverOf(hosts ...docker.RegistryHost) remotes.Resolver {
	return docker.NewResolver(docker.ResolverOptions{Hosts: func(string) ([]docker.RegistryHost, error) { return hosts, nil }})
}

// Resolve tries one host after the other. If all hosts fail, it returns the registry's error, or a mirror's error if
// the registry is unreachable. containerd's own loop is not used, for two reasons: it has no timeout per host, and it
// may return a dead mirror's error when the registry has rejected the login.
func (r *Registry) Resolve(ctx context.Context, ref string) (string, ocispec.Descriptor, error) {
	hosts, err := r.Hosts()
	parsed, errRef := image.Parse(ref)
	if err := cmp.Or(err, errRef); err != nil {
		return "", ocispec.Descriptor{}, err
	}
	needed := docker.HostCapabilityPull | docker.HostCapabilityResolve
	if parsed.IsPinned() {
		needed = docker.HostCapabilityPull
	}
	var errOrigin, errMirror error
	for _, h := range hosts {
		if !h.Capabilities.Has(needed) {
			continue
		}
		name, desc, err := r.resolveAt(ctx, h, ref)
		switch {
		case err == nil, ctx.Err() != nil:
			return name, desc, err
		case !r.isOrigin(h.Host):
			errMirror = cmp.Or(errMirror, err)
		case errOrigin == nil, isUnreachable(errOrigin):
			// hosts.toml may list the registry a second time, with HTTP. Keep the first entry's error, unless that
			// entry was unreachable.
			errOrigin = err
		}
	}
	// Prefer a mirror's error, because this network may be able to reach only the mirror.
	if isUnreachable(errOrigin) {
		errOrigin = cmp.Or(errMirror, errOrigin)
	}
	return "", ocispec.Descriptor{}, cmp.Or(errOrigin, errMirror, fmt.Errorf("no host in hosts.toml has the capabilities needed to resolve the image: %w", errdefs.ErrNotFound))
}

func (r *Registry) resolveAt(ctx context.Context, h docker.RegistryHost, ref string) (string, ocispec.Descriptor, error) {
	limited, cancel := context.WithTimeoutCause(ctx, r.Timeout, image.NoAnswer(r.Timeout))
	defer cancel()
	name, desc, err := resolverOf(h).Resolve(limited, ref)
	if err != nil && limited.Err() != nil {
		if err = context.Cause(limited); ctx.Err() == nil {
			r.demote(h.Host)
		}
	}
	return name, desc, err
}

func isUnreachable(err error) bool {
	_, failed := errors.AsType[*url.Error](err)
	_, throttled := errors.AsType[*throttledError](err)
	_, silent := errors.AsType[image.NoAnswer](err)
	return failed && !throttled || silent
}

// Fetcher implements [remotes.Resolver].
func (r *Registry) Fetcher(ctx context.Context, ref string) (remotes.Fetcher, error) {
	hosts, err := r.Hosts()
	if err != nil {
		return nil, err
	}
	return resolverOf(hosts...).Fetcher(ctx, ref)
}

// Pusher implements [remotes.Resolver]. A push goes to the first host that allows pushes, even an unresponsive one.
func (r *Registry) Pusher(ctx context.Context, ref string) (remotes.Pusher, error) {
	if r.err != nil {
		return nil, r.err
	}
	var hosts []docker.RegistryHost
	for _, h := range r.hosts {
		hosts = append(hosts, r.endpoint(h, false))
	}
	return resolverOf(hosts...).Pusher(ctx, ref)
}

// Refusal converts the error of a registry operation to a description for users.
func (r *Registry) Refusal(err error) *image.Refusal {
	// Check for a rate limit first. containerd's fetcher returns the first host's error. If that host is a mirror
	// without the image, the mirror's error would hide the registry's rate limit.
	throttled, _ := errors.AsType[*throttledError](err)
	if throttled = cmp.Or(r.throttled.Load(), throttled); throttled != nil {
		return &image.Refusal{Registry: r.name, Err: throttled, StatusCode: throttled.status, RetryAfter: throttled.retryAfter}
	}
	response, _ := errors.AsType[remoteerrors.ErrUnexpectedStatus](err)
	return &image.Refusal{Registry: r.name, Err: err, StatusCode: response.StatusCode, Unauthorized: errors.Is(err, docker.ErrInvalidAuthorization)}
}
