package rules

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

// clientPlatforms maps the operating systems that have only a client to an architecture.
var clientPlatforms = map[string]string{"darwin": "arm64", "windows": "amd64"}

// TestClientContainsNoDaemon checks the imports of the client for macOS and Windows.
func TestClientContainsNoDaemon(t *testing.T) {
	for goos := range clientPlatforms {
		for pkg := range packages.Postorder(loadFor(t, goos, 0, root, "./cmd/muster", "./client/...")) {
			if dir, ours := strings.CutPrefix(pkg.PkgPath, "github.com/muster/muster/"); ours && within(dir, "daemon manager worker ingress raftstore") {
				t.Errorf("the client for %s imports %s", goos, dir)
			}
		}
	}
}

// TestBulkClientIsPortable type-checks the client, its helper programs and all their libraries for macOS and Windows.
func TestBulkClientIsPortable(t *testing.T) {
	for goos := range clientPlatforms {
		t.Run(goos, func(t *testing.T) {
			loadFor(t, goos, packages.NeedTypes, root+"/gateway/kube", "./muster-kube")
			loadFor(t, goos, packages.NeedTypes, root+"/cmd/helpers", "./muster-container", "./muster-compose")
			loadFor(t, goos, packages.NeedTypes, root, "./cmd/muster", "./client/...")
		})
	}
}

// loadFor loads packages for another operating system, and reports their errors. Because of NeedDeps, types are loaded
// from source, so nothing is compiled.
func loadFor(t *testing.T, goos string, mode packages.LoadMode, module string, patterns ...string) []*packages.Package {
	t.Helper()
	roots, err := packages.Load(&packages.Config{
		Context: t.Context(), Dir: module, Env: append(os.Environ(), "GOOS="+goos, "GOARCH="+clientPlatforms[goos], "CGO_ENABLED=0"),
		Mode: mode | packages.NeedName | packages.NeedImports | packages.NeedDeps,
	}, patterns...)
	if err != nil || len(roots) == 0 {
		t.Fatalf("loaded %d packages: %v", len(roots), err)
	}
	for pkg := range packages.Postorder(roots) {
		for _, err := range pkg.Errors {
			t.Error(err)
		}
	}
	return roots
}
