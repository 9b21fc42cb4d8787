package image_test

import (
	"errors"
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/image"
)

func TestRefusal(t *testing.T) {
	status := errors.New("unexpected status from HEAD request to https://r.example.com/v2/a: 403 Forbidden")
	tests := map[string]struct {
		rejection image.Refusal
		want      string
		kind      func(error) bool
	}{
		"not found": {
			image.Refusal{Err: fmt.Errorf("r.example.com/a: %w", errdefs.ErrNotFound)},
			"does not have it; check the name", errdefs.IsNotFound,
		},
		"login required": {
			image.Refusal{Err: errors.New("pull access denied: authorization failed"), Unauthorized: true},
			"does not have it or requires a login; check the name, log in with the CLI (for a service, also deploy with its flag --with-registry-auth)", errdefs.IsPermissionDenied,
		},
		"unauthenticated error kind": {
			image.Refusal{Err: errdefs.ErrUnauthenticated},
			"does not have it or requires a login; check the name, log in with the CLI (for a service, also deploy with its flag --with-registry-auth)", errdefs.IsPermissionDenied,
		},
		"credentials rejected": {
			image.Refusal{Err: status, StatusCode: 403},
			"rejected the credentials (403 Forbidden); log in again with the CLI (for a service, also deploy with its flag --with-registry-auth)", errdefs.IsPermissionDenied,
		},
		"registry server error": {
			image.Refusal{Err: errors.New("unexpected status: 502 Bad Gateway"), StatusCode: 502},
			"cannot be queried: unexpected status: 502 Bad Gateway; try again later", errdefs.IsUnavailable,
		},
		"no TLS": {
			image.Refusal{Err: &url.Error{Op: "Head", URL: "https://r.example.com", Err: errors.New("http: server gave HTTP response to HTTPS client")}},
			`uses HTTP, not HTTPS; to allow that, set server = "http://…" in its hosts.toml, see --registry-dir of the daemon`, errdefs.IsUnavailable,
		},
		"unknown host": {
			image.Refusal{Err: fmt.Errorf("resolve: %w", &url.Error{Op: "Head", URL: "https://r.example.com", Err: errors.New("dial tcp: no such host")})},
			"cannot be reached: dial tcp: no such host; check the name and the nodes' connectivity (DNS, firewall, proxy)", errdefs.IsUnavailable,
		},
		"timeout": {
			image.Refusal{Err: fmt.Errorf("resolve: %w", image.NoAnswer(10*time.Second))},
			"cannot be reached: resolve: no response within 10s; check the name and the nodes' connectivity (DNS, firewall, proxy)", errdefs.IsUnavailable,
		},
		"rate limited": {
			image.Refusal{Err: errors.New("unexpected status: 429 Too Many Requests"), StatusCode: 429},
			"applied its rate limit (429 Too Many Requests); try again later, log in to raise the limit (services need --with-registry-auth), use a mirror",
			errdefs.IsUnavailable,
		},
		"maintenance": {
			image.Refusal{Err: errors.New("503 Service Unavailable"), StatusCode: 503, RetryAfter: time.Minute},
			"cannot be queried: 503 Service Unavailable; try again in 1m0s", errdefs.IsUnavailable,
		},
		"method not allowed": {
			image.Refusal{Err: errors.New("unexpected status: 405 Method Not Allowed"), StatusCode: 405},
			"cannot be queried: unexpected status: 405 Method Not Allowed; check the name", errdefs.IsUnavailable,
		},
		"invalid response": {
			image.Refusal{Err: errors.New("registry sent content a for b")}, "cannot be queried: registry sent content a for b; try again later", errdefs.IsUnavailable,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			tt.rejection.Registry = "r.example.com"
			if got, want := tt.rejection.Error(), "registry r.example.com "+tt.want; got != want {
				t.Errorf("%q, want %q", got, want)
			}
			if err := error(&tt.rejection); !tt.kind(err) {
				t.Errorf("%v has the wrong error kind", errors.Unwrap(err))
			}
		})
	}
}
