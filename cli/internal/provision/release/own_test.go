package release

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/internal/programs"
)

// TestPackServerDirs packs the installation of a Windows client, whose files have no executable bit.
func TestPackServerDirs(t *testing.T) {
	prefix := t.TempDir()
	in := Installation{Program: prefix + "/bin/muster.exe", Version: "1.2.0"}
	for _, arch := range programs.Arches() {
		dir := filepath.Join(prefix, programs.ServerDir(arch))
		write(t, filepath.Join(dir, programs.VersionFile), "1.2.0\n")
		for _, name := range append(programs.Lib(), programs.Muster) {
			write(t, filepath.Join(dir, name), name+" for "+arch)
			if err := os.Chmod(filepath.Join(dir, name), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	os.Remove(filepath.Join(prefix, programs.ServerDir("arm64"), programs.Runc))
	r, err := in.Pack()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for arch, count := range map[string]string{"amd64": "10", "arm64": "9"} {
		var paths []string
		for _, name := range r.Names(arch, Tarball) {
			f, err := r.Get(t.Context(), name)
			if err != nil {
				t.Fatal(err)
			}
			paths = append(paths, f.Path)
		}
		out, err := exec.Command("sh", "-ec", `grep -q "$(sha256sum <"$0" | cut -c-64)" "$1"
			tar -tvzf "$0" | grep -c ^-rwxr-xr-x; tar -xzOf "$0" --wildcards '*/bin/muster'`, paths[0], paths[1]).CombinedOutput()
		if string(out) != count+"\nmuster for "+arch || r.OmitsRunc(arch) != (arch == "arm64") {
			t.Errorf("%s: got %q, %v; omits runc: %t", arch, out, err, r.OmitsRunc(arch))
		}
	}
	in.Version = "1.3.0"
	if _, err := in.Pack(); err == nil || !strings.Contains(err.Error(), "no programs for Linux") {
		t.Errorf("the programs of another version: %v", err)
	}
}
