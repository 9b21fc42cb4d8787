// Package releases gives tests access to the releases that are listed in the file RELEASES: each release's commit, its
// binary, and the golden files that the binary wrote.
package releases

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/checkout"
)

// Release is one line of RELEASES.
type Release struct {
	// Commit is the full commit id.
	Commit string
	// Format is the newest state format that the release writes; 0 before formats were numbered.
	Format uint32
	// Version is the version number, such as 1.2.0.
	Version string
}

// Name returns the first eight digits of the commit id.
func (r Release) Name() string { return r.Commit[:8] }

// Golden returns the path of a file that the release's binary wrote, in testdata/NAME of this package.
func (r Release) Golden(file string) string {
	return filepath.Join(checkout.Dir(), "integration/releases/testdata", r.Name(), file)
}

// All returns the releases, oldest first.
func All(t testing.TB) []Release {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(checkout.Dir(), "RELEASES"))
	if err != nil {
		t.Fatal(err)
	}
	var all []Release
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		var r Release
		if _, err := fmt.Sscanf(line, "%s %d %s", &r.Commit, &r.Format, &r.Version); err != nil || len(r.Commit) != 40 {
			t.Fatalf("RELEASES: %q is not a full commit id, a state format and a version number", line)
		}
		all = append(all, r)
	}
	if len(all) == 0 {
		t.Fatal("RELEASES lists no release")
	}
	return all
}

// Numbered returns the releases that have a state format number. One release predates these numbers. Its state needs a
// migration, which separate tests cover.
func Numbered(t testing.TB) []Release {
	t.Helper()
	return slices.DeleteFunc(All(t), func(r Release) bool { return r.Format == 0 })
}

// Newest returns the last release.
func Newest(t testing.TB) Release {
	t.Helper()
	all := All(t)
	return all[len(all)-1]
}

// Older returns the [Numbered] releases except the newest.
func Older(t testing.TB) []Release {
	t.Helper()
	numbered := Numbered(t)
	return numbered[:len(numbered)-1]
}

// Binary returns the path of the muster binary of the release whose commit id starts with commit. The
// first call builds it from git history. Without that history the test fails: a skip would hide a
// broken upgrade.
func Binary(t testing.TB, commit string) string {
	t.Helper()
	return build(t, "binary", commit)
}

// Programs is like [Binary], but returns a directory that also has the release's helper programs and container runtime.
// Building them takes several times as long.
func Programs(t testing.TB, commit string) string {
	t.Helper()
	return build(t, "programs", commit)
}

func build(t testing.TB, kind, commit string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), filepath.Join(checkout.Dir(), "tools/release/released"), kind, commit)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("build release %s: %v\n%s", commit, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}
