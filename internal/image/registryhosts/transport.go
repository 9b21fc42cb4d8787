package registryhosts

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"syscall"
	"time"

	"github.com/muster/muster/internal/retryafter"
	"github.com/muster/muster/internal/wait"
)

const (
	// maxAttempts limits the attempts of a throttled request. These attempts are enough to outlast a per-second rate
	// limit, but they do not outlast an exhausted quota.
	maxAttempts = 3
	// firstDelay is the delay before the second attempt, unless the registry requests a longer one.
	firstDelay = 500 * time.Millisecond
	// maxDelay is the longest Retry-After that a request waits for. If the registry requests a longer delay,
	// the request fails.
	maxDelay = 10 * time.Second
)

// throttledError replaces a response with status 429, or 503 with Retry-After. If containerd saw that response,
// it would retry immediately and discard the Retry-After header.
type throttledError struct {
	status     int
	retryAfter time.Duration
}

func (e *throttledError) Error() string { return fmt.Sprint(e.status, " ", http.StatusText(e.status)) }

// transport sends the requests for one host, including their redirects.
type transport struct {
	next     http.RoundTripper
	registry *Registry
	host     string
	// mirror is set if another host is tried after a failure.
	mirror bool
}

// RoundTrip implements [http.RoundTripper].
func (t *transport) RoundTrip(request *http.Request) (*http.Response, error) {
	ctx := request.Context()
	if t.mirror {
		ctx = context.WithValue(ctx, mirrorKey{}, true)
	}
	request = request.WithContext(ctx)
	for attempt := 1; ; attempt++ {
		response, err := t.send(request)
		throttled, ok := errors.AsType[*throttledError](err)
		if !ok || t.mirror {
			return response, err
		}
		repeatable := request.Body == nil || request.GetBody != nil
		if attempt == maxAttempts || throttled.retryAfter > maxDelay || !repeatable ||
			!wait.Sleep(ctx, max(throttled.retryAfter, firstDelay*time.Duration(attempt))) {
			t.registry.throttled.Store(throttled)
			return nil, err
		}
		if request = request.Clone(ctx); request.Body != nil {
			if request.Body, err = request.GetBody(); err != nil {
				return nil, err
			}
		}
	}
}

func (t *transport) send(request *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(request)
	if request.Context().Err() == nil && (os.IsTimeout(err) || errors.Is(err, syscall.EHOSTUNREACH)) {
		t.registry.demote(t.host)
		// Wrap the error. containerd would retry the request four times after an unwrapped timeout error.
		return nil, fmt.Errorf("%s: %w", request.URL.Host, err)
	}
	if err != nil {
		return nil, err
	}
	delay := retryafter.Of(response.Header)
	if response.StatusCode == http.StatusTooManyRequests || response.StatusCode == http.StatusServiceUnavailable && delay > 0 {
		_ = response.Body.Close()
		return nil, &throttledError{response.StatusCode, delay}
	}
	return response, nil
}
