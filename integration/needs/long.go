package needs

import (
	"os"
	"runtime/debug"
	"slices"
	"testing"
)

// Bulk keeps a package test that takes several seconds out of "make test", so that CI runs it. The test is also skipped
// with the race detector, which multiplies its time and memory.
func Bulk(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("skipped with -short: takes several seconds")
	}
	if build, ok := debug.ReadBuildInfo(); ok && slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("too slow with the race detector")
	}
}

// Long leaves a package test that takes minutes to "make nightly", which sets MUSTER_LONG to 1. Only the main module's
// packages outside integration and tools may call it. Any other slow test belongs in integration/nightly.
func Long(t testing.TB) {
	t.Helper()
	if os.Getenv("MUSTER_LONG") != "1" {
		t.Skip(`long test: run "make nightly PARTS=long", or set MUSTER_LONG=1`)
	}
}
