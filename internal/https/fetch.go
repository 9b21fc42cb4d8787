package https

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/muster/muster/internal/wait"
)

// statusError is a status other than 200.
type statusError int

// Error implements error.
func (s statusError) Error() string { return fmt.Sprintf("status %d", int(s)) }

// Fetch sends a request without a body, and returns the body of a response with status 200. After a transient error, it
// tries again for the given time. Its errors omit the URL, which may contain a secret.
func Fetch(client *http.Client, request *http.Request, retryFor time.Duration) ([]byte, error) {
	return wait.Retry(request.Context(), wait.Jittered(250*time.Millisecond, 3*time.Second), retryFor, func() ([]byte, error) {
		body, err := fetchOnce(client, request)
		if err != nil && !IsTransient(err) {
			return nil, wait.Permanent(err)
		}
		return body, err
	})
}

func fetchOnce(client *http.Client, request *http.Request) ([]byte, error) {
	response, err := client.Do(request) //nolint:gosec // the caller chooses the server
	if err != nil {
		return nil, cmp.Or(errors.Unwrap(err), err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, statusError(response.StatusCode)
	}
	return io.ReadAll(response.Body)
}

// IsTransient reports whether a request that has failed with an error of [Fetch] may succeed later.
func IsTransient(err error) bool {
	if status, ok := errors.AsType[statusError](err); ok {
		return status >= http.StatusInternalServerError || status == http.StatusTooManyRequests || status == http.StatusRequestTimeout
	}
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, isTooLarge := errors.AsType[*http.MaxBytesError](err)
	return err != nil && !isUntrusted && !isTooLarge && !errors.Is(err, errNotHTTPS)
}
