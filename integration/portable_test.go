//go:build !race

package integration

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

// TestClientIsPortable type-checks the client for macOS and Windows, and checks that it contains no
// part of the daemon. With NeedDeps, packages are loaded from source, so nothing is compiled.
func TestClientIsPortable(t *testing.T) {
	for goos, goarch := range map[string]string{"darwin": "arm64", "windows": "amd64"} {
		t.Run(goos, func(t *testing.T) {
			roots, err := packages.Load(&packages.Config{
				Context: t.Context(), Dir: "..", Env: append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0"),
				Mode: packages.NeedName | packages.NeedTypes | packages.NeedImports | packages.NeedDeps,
			}, "./cmd/muster", "./client/...")
			if err != nil || len(roots) == 0 {
				t.Fatalf("loaded %d packages: %v", len(roots), err)
			}
			for pkg := range packages.Postorder(roots) {
				for _, err := range pkg.Errors {
					t.Error(err)
				}
				if dir, ours := strings.CutPrefix(pkg.PkgPath, "github.com/muster/muster/"); ours && within(dir, "daemon manager worker ingress raftstore") {
					t.Errorf("the client imports %s", dir)
				}
			}
		})
	}
}
