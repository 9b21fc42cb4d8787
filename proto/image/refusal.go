package image

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/containerd/errdefs"
)

// LoadRemedy ends an error message about an image that could not be pulled.
const LoadRemedy = `or give it to a node with "muster image load"`

// plainHTTP is the message of net/http's error for a server without TLS. The error can be recognized only by its text.
const plainHTTP = "server gave HTTP response to HTTPS client"

// Refusal describes why a registry did not return an image. Its message is one line with the
// problem and the remedy. Its kind is errdefs.ErrNotFound (the image does not exist),
// ErrPermissionDenied (another login is required) or ErrUnavailable (the request failed and may
// succeed later).
type Refusal struct {
	// Registry is the registry's host.
	Registry string
	// Err is the error of the registry client.
	Err error
	// StatusCode is the HTTP status of the registry's response. It is set if the registry throttled the client, or if
	// the registry client reported an unexpected status. Otherwise it is 0.
	StatusCode int
	// Unauthorized is set if the registry requires a login that the client does not have.
	Unauthorized bool
	// RetryAfter is the delay that the registry requested with its Retry-After header, or 0.
	RetryAfter time.Duration
	// ResolvedTag is set if the request was for a digest that this tag had earlier.
	ResolvedTag string
}

// NoAnswer is the error for a registry that did not respond within this duration.
type NoAnswer time.Duration

// Error implements error.
func (n NoAnswer) Error() string { return "no response within " + time.Duration(n).String() }

// connectivityRemedy is the remedy for an unreachable registry.
const connectivityRemedy = "check the name and the nodes' connectivity (DNS, firewall, proxy)"

// Error returns a line such as "registry docker.io does not have it; check the name".
func (r *Refusal) Error() string {
	problem, remedy, _ := r.diagnose()
	return fmt.Sprintf("registry %s %s; %s", r.Registry, problem, remedy)
}

// Unwrap returns the kind.
func (r *Refusal) Unwrap() error {
	_, _, kind := r.diagnose()
	return kind
}

func (r *Refusal) diagnose() (problem, remedy string, kind error) {
	request, unreached := errors.AsType[*url.Error](r.Err)
	_, silent := errors.AsType[NoAnswer](r.Err)
	switch {
	case errdefs.IsNotFound(r.Err) && r.ResolvedTag != "":
		return "does not have it, because the tag has moved or was removed",
			`switch to the current image with "muster service update --image ` + r.ResolvedTag + ` SERVICE"`, errdefs.ErrNotFound
	case errdefs.IsNotFound(r.Err):
		return "does not have it", "check the name", errdefs.ErrNotFound
	case r.Unauthorized || errdefs.IsUnauthorized(r.Err) || errdefs.IsPermissionDenied(r.Err):
		// Registries do not reveal to unauthenticated clients whether an image exists.
		return "does not have it or requires a login",
			"check the name, log in with the CLI (for a service, also deploy with its flag --with-registry-auth)", errdefs.ErrPermissionDenied
	case r.StatusCode == http.StatusUnauthorized || r.StatusCode == http.StatusForbidden:
		return fmt.Sprintf("rejected the credentials (%d %s)", r.StatusCode, http.StatusText(r.StatusCode)),
			"log in again with the CLI (for a service, also deploy with its flag --with-registry-auth)", errdefs.ErrPermissionDenied
	case r.StatusCode == http.StatusTooManyRequests:
		return "applied its rate limit (429 Too Many Requests)",
			r.tryAgain() + ", log in to raise the limit (services need --with-registry-auth), use a mirror", errdefs.ErrUnavailable
	case strings.Contains(r.Err.Error(), plainHTTP):
		return "uses HTTP, not HTTPS",
			`to allow that, set server = "http://…" in its hosts.toml, see --registry-dir of the daemon`, errdefs.ErrUnavailable
	case unreached:
		return "cannot be reached: " + request.Err.Error(), connectivityRemedy, errdefs.ErrUnavailable
	case silent:
		return "cannot be reached: " + r.Err.Error(), connectivityRemedy, errdefs.ErrUnavailable
	case r.StatusCode >= http.StatusBadRequest && r.StatusCode < http.StatusInternalServerError:
		return "cannot be queried: " + r.Err.Error(), "check the name", errdefs.ErrUnavailable
	}
	return "cannot be queried: " + r.Err.Error(), r.tryAgain(), errdefs.ErrUnavailable
}

func (r *Refusal) tryAgain() string {
	if r.RetryAfter > 0 {
		return "try again in " + r.RetryAfter.String()
	}
	return "try again later"
}
