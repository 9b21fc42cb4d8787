//go:build !race

package integration

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

// TestClientIsPortable type-checks the client and its helper programs for macOS and Windows, and checks that the client
// contains no part of the daemon.
func TestClientIsPortable(t *testing.T) {
	for goos, goarch := range map[string]string{"darwin": "arm64", "windows": "amd64"} {
		t.Run(goos, func(t *testing.T) {
			typeCheck(t, goos, goarch, "../gateway/kube", "./muster-kube")
			typeCheck(t, goos, goarch, "../cmd/helpers", "./muster-container", "./muster-compose")
			for pkg := range packages.Postorder(typeCheck(t, goos, goarch, "..", "./cmd/muster", "./client/...")) {
				if dir, ours := strings.CutPrefix(pkg.PkgPath, "github.com/muster/muster/"); ours && within(dir, "daemon manager worker ingress raftstore") {
					t.Errorf("the client imports %s", dir)
				}
			}
		})
	}
}

// typeCheck loads packages from source, because of NeedDeps, so nothing is compiled.
func typeCheck(t *testing.T, goos, goarch, module string, patterns ...string) []*packages.Package {
	t.Helper()
	roots, err := packages.Load(&packages.Config{
		Context: t.Context(), Dir: module, Env: append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0"),
		Mode: packages.NeedName | packages.NeedTypes | packages.NeedImports | packages.NeedDeps,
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
