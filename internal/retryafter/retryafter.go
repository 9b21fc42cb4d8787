// Package retryafter reads HTTP's Retry-After header (RFC 9110, 10.2.3).
package retryafter

import (
	"errors"
	"net/http"
	"strconv"
	"time"
)

// Of returns the delay that a response requests, in whole seconds, or 0 if it requests none. The server chooses
// the value, so the caller must limit it.
func Of(header http.Header) time.Duration {
	value := header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil || errors.Is(err, strconv.ErrRange) {
		return time.Duration(seconds) * time.Second
	}
	until, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	now, err := http.ParseTime(header.Get("Date")) // use the server's time, because the local clock may differ
	if err != nil {
		now = time.Now()
	}
	return max(0, until.Sub(now).Round(time.Second))
}
