package nodes

import (
	"fmt"
	"time"
)

// T is the test interface that the harness needs. *testing.T implements it. A program that starts a
// rack outside a test provides its own implementation.
type T interface {
	Helper()
	Name() string
	Logf(format string, args ...any)
	// Fatalf does not return.
	Fatalf(format string, args ...any)
	Errorf(format string, args ...any)
	Failed() bool
	// Cleanup registers f to be called when the test ends, last registered first.
	Cleanup(f func())
}

// The initial and maximum polling intervals.
const minPollInterval, maxPollInterval = 20 * time.Millisecond, 300 * time.Millisecond

// pollInterval returns the polling interval, which grows with the time waited. Most polls start a client,
// which takes CPU from the operation being awaited. A benchmark measures the wait, so it keeps
// polling at the initial rate.
func pollInterval(t T, waited time.Duration) time.Duration {
	if _, measures := t.(interface{ ReportMetric(float64, string) }); measures {
		return minPollInterval
	}
	return min(max(waited/4, minPollInterval), maxPollInterval)
}

// Eventually calls f until it returns nil. After the timeout, it fails the test with the given
// description and f's last error.
func Eventually(t T, desc string, timeout time.Duration, f func() error) {
	t.Helper()
	start := time.Now()
	for {
		err := f()
		if err == nil {
			return
		}
		if time.Since(start) > timeout {
			t.Fatalf("waited %s for %s: %v", timeout, desc, err)
		}
		time.Sleep(pollInterval(t, time.Since(start)))
	}
}

// poll is like Eventually, but returns an error instead of failing a test.
func poll(desc string, timeout time.Duration, f func() error) error {
	deadline := time.Now().Add(timeout)
	for {
		err := f()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("waited %s for %s: %w", timeout, desc, err)
		}
		time.Sleep(minPollInterval)
	}
}
