package needs

import (
	"os"
	"testing"
)

// Long skips a test that is too slow to run on every change, unless MUSTER_LONG is 1.
func Long(t testing.TB) {
	t.Helper()
	if os.Getenv("MUSTER_LONG") != "1" {
		t.Skip(`long test: run "make long-tests", or set MUSTER_LONG=1`)
	}
}
