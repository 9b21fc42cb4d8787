// Package needs declares what a test requires from the host. A missing prerequisite skips the test on a developer's
// host and fails it in CI; see [Missing].
package needs

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/muster/muster/integration/checkout"
)

// Missing stops a test that lacks a prerequisite which the setup targets or the CI job provide. It fails the test if
// the environment variable CI is true, and skips it otherwise. It always skips under -short, because "make unit" runs
// without any setup, and "make check" runs such tests again.
//
// For a kernel feature, which no setup can provide, call t.Skip instead.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv("CI") == "true" && !testing.Short() {
		t.Fatalf(format, args...)
	}
	t.Skipf(format, args...)
}

// Root requires root, and skips the test under -short. purpose describes why root is needed, such as
// "network namespaces".
func Root(t testing.TB, purpose string) {
	t.Helper()
	if testing.Short() {
		t.Skipf("skipped with -short: needs root for %s", purpose)
	}
	if os.Geteuid() != 0 {
		Missing(t, "needs root for %s", purpose)
	}
}

// Programs requires all of the programs to be in PATH.
func Programs(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			Missing(t, "needs %s: run make setup-tests", name)
		}
	}
}

// Runtime returns the directory of the containerd, shim and runc that "make build" builds. It requires
// root, these binaries and the additional named ones.
func Runtime(t testing.TB, more ...string) string {
	t.Helper()
	Root(t, "containerd")
	dir := filepath.Join(checkout.Dir(), "bin")
	for _, program := range append([]string{"containerd", "containerd-shim-runc-v2", "runc"}, more...) {
		if _, err := os.Stat(filepath.Join(dir, program)); err != nil {
			Missing(t, "needs %s: run make build", program)
		}
	}
	return dir
}

// Cached requires a file or directory that a setup target puts into .cache, and returns its path.
func Cached(t testing.TB, name string) string {
	t.Helper()
	path := filepath.Join(checkout.Dir(), ".cache", name)
	if _, err := os.Stat(path); err != nil {
		Missing(t, "needs .cache/%s: run the test through make, which installs it", name)
	}
	return path
}

// NativeCPU skips a test that cannot pass under qemu-user, which "make nightly" uses for arm64. purpose names what the
// emulator lacks, such as a socket option.
func NativeCPU(t testing.TB, purpose string) {
	t.Helper()
	if os.Getenv("MUSTER_EMULATED") == "1" {
		t.Skipf("skipped under qemu-user: needs %s", purpose)
	}
}
