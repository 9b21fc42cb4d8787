package retryafter

import (
	"math"
	"net/http"
	"testing"
	"time"
)

func TestOf(t *testing.T) {
	for value, want := range map[string]time.Duration{
		"":                              0,
		"120":                           2 * time.Minute,
		"-1":                            0,
		"soon":                          0,
		"99999999999999999999999":       math.MaxUint32 * time.Second,
		"Sun, 06 Nov 1994 08:01:30 GMT": 90 * time.Second,
		"Sun, 06 Nov 1994 07:00:00 GMT": 0,
	} {
		if got := Of(http.Header{"Retry-After": {value}, "Date": {"Sun, 06 Nov 1994 08:00:00 GMT"}}); got != want {
			t.Errorf("%q: %s, want %s", value, got, want)
		}
	}
}
