// Package needs skips tests that the host cannot run, and reports the missing prerequisite. Under
// -short, which "make unit" uses, tests require nothing from the host.
package needs

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/muster/muster/integration/checkout"
)

// Root skips the test unless it runs as root. purpose describes why root is needed, such as
// "network namespaces".
func Root(t testing.TB, purpose string) {
	t.Helper()
	if testing.Short() {
		t.Skipf("skipped with -short: needs root for %s", purpose)
	}
	if os.Geteuid() != 0 {
		t.Skipf("needs root for %s", purpose)
	}
}

// Programs skips the test unless all of the programs are in PATH.
func Programs(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("needs %s: run make setup", name)
		}
	}
}

// Runtime returns the directory of the containerd, shim and runc that "make build" builds. It skips
// the test if these binaries or the additional named ones have not been built, or if the test is not
// running as root.
func Runtime(t testing.TB, more ...string) string {
	t.Helper()
	Root(t, "containerd")
	dir := filepath.Join(checkout.Dir(), "bin")
	for _, program := range append([]string{"containerd", "containerd-shim-runc-v2", "runc"}, more...) {
		if _, err := os.Stat(filepath.Join(dir, program)); err != nil {
			t.Skipf("needs %s: run make build", program)
		}
	}
	return dir
}

// Cached returns the path of a file or directory that a setup target puts into .cache. It skips
// the test if the file is missing.
func Cached(t testing.TB, name string) string {
	t.Helper()
	path := filepath.Join(checkout.Dir(), ".cache", name)
	if _, err := os.Stat(path); err != nil {
		t.Skipf("needs .cache/%s: run make setup-tests, setup-bench or setup-vm", name)
	}
	return path
}
