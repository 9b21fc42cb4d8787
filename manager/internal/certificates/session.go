package certificates

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/muster/muster/internal/https"
	"github.com/muster/muster/internal/retryafter"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

const (
	requestTimeout = 30 * time.Second
	// maxRetryAfter limits the delay that a CA can demand.
	maxRetryAfter = 7 * 24 * time.Hour
)

// session is an ACME client for one attempt. It is not safe for concurrent use.
type session struct {
	*acme.Client

	account acme.Account
	next    http.RoundTripper
	// status is the HTTP status of the last request, or 0 if that request had no response.
	status int
	// notBefore is the end of the delay that the CA has demanded, and throttled is the error until then.
	notBefore time.Time
	throttled error
}

func newSession(cfg Config, cluster *clusterpb.ClusterSpec) *session {
	client := newHTTPClient(cfg, cluster.GetAcme().GetCa())
	s := &session{next: client.Transport, Client: &acme.Client{
		Directory: spec.ACMEDirectory(cluster), HTTPClient: client, UserAgent: "muster", PollInterval: time.Second,
	}}
	client.Transport = s
	return s
}

func newHTTPClient(cfg Config, roots []byte) *http.Client {
	return https.NewClient(roots, func(ctx context.Context, _, addr string) (net.Conn, error) { return cfg.Connect(ctx, addr) }, requestTimeout)
}

// RoundTrip implements [http.RoundTripper]. It enforces the Retry-After header of the statuses 429 and 503. The library
// does not report that header, and repeats a request after a server error.
func (s *session) RoundTrip(r *http.Request) (*http.Response, error) {
	if time.Now().Before(s.notBefore) {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, s.throttled
	}
	s.status = 0
	response, err := s.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if s.status = response.StatusCode; s.status == http.StatusTooManyRequests || s.status == http.StatusServiceUnavailable {
		delay := min(retryafter.Of(response.Header), maxRetryAfter)
		s.notBefore, s.throttled = time.Now().Add(delay), fmt.Errorf("the CA responds with status %d, and demands a delay of %s", s.status, delay)
	}
	return response, nil
}

// isRejection reports whether the CA has rejected the last request itself, so that repeating it cannot help.
func (s *session) isRejection(err error) bool {
	_, ok := errors.AsType[acme.Problem](err)
	return ok && s.isClientError(err)
}

// isClientError is like isRejection, but also accepts a response without a problem document, as from a proxy.
func (s *session) isClientError(err error) bool {
	problem, _ := errors.AsType[acme.Problem](err)
	return s.status/100 == 4 && s.status != http.StatusTooManyRequests && problem.Type != acme.ProblemTypeBadNonce
}

// describe prefixes an error of the library with the step that failed. It reduces a problem document to its detail.
func describe(step string, err error) error {
	problem, ok := errors.AsType[acme.Problem](err)
	if !ok || problem.Detail == "" {
		return fmt.Errorf("%s: %w", step, err)
	}
	details := []string{problem.Detail}
	for _, sub := range problem.Subproblems {
		details = append(details, sub.Detail)
	}
	return fmt.Errorf("%s: %s", step, strings.Join(details, ": "))
}
