package archive

import (
	"os"
	"path/filepath"
	"testing"
)

func TestResolveStaysInTheRoot(t *testing.T) {
	dir, err := os.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	if err := os.MkdirAll(filepath.Join(dir.Name(), "usr/lib"), 0o755); err != nil {
		t.Fatal(err)
	}
	for link, target := range map[string]string{"lib": "usr/lib", "usr/lib/up": "../share", "usr/abs": "/lib", "out": "../../etc", "loop": "loop"} {
		if err := os.Symlink(target, filepath.Join(dir.Name(), link)); err != nil {
			t.Fatal(err)
		}
	}
	for name, want := range map[string]string{"/lib": "/usr/lib", "lib/up": "/usr/share", "/usr/abs/x": "/usr/lib/x", "out": "/etc", "loop": ""} {
		if got := (Root{Dir: dir}).Resolve(name); got != want {
			t.Errorf("Resolve(%q) = %q, want %q", name, got, want)
		}
	}
}
