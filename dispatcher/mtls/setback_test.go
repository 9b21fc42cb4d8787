package mtls

import (
	"crypto/tls"
	"crypto/x509"
	"testing"
	"testing/synctest"
	"time"
)

// TestRetryFollowsACorrectedClock schedules a retry while the clock is a year ahead.
func TestRetryFollowsACorrectedClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		r := &Renewer{Holder: new(Holder), wallClock: func() time.Time {
			if time.Since(start) < time.Second {
				return time.Now().AddDate(1, 0, 0)
			}
			return time.Now()
		}}
		r.Holder.Set(&Credentials{Certificate: tls.Certificate{Leaf: &x509.Certificate{NotAfter: start.AddDate(0, 1, 0)}}})
		if !r.wait(t.Context(), r.wallClock().Add(time.Hour)) || time.Since(start) > maxSleep {
			t.Errorf("the retry came after %s", time.Since(start))
		}
	})
}
