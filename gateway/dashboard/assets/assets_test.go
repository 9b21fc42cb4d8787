package assets

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"
	"testing"
)

func TestLibrariesAreUnchangedAndLicensed(t *testing.T) {
	sums, _ := files.ReadFile("third_party/SHA256SUMS")
	packages, _ := os.ReadFile("third_party/PACKAGES")
	names, _ := fs.Glob(files, "third_party/*/*")
	if want := strings.Count(string(sums), "\n"); len(names) != want {
		t.Errorf("%d files for %d checksums", len(names), want)
	}
	for _, name := range names {
		content, _ := files.ReadFile(name)
		if !strings.Contains(string(sums), fmt.Sprintf("%x  %s\n", sha256.Sum256(content), strings.TrimPrefix(name, "third_party/"))) {
			t.Errorf("%s does not match its published checksum: run third_party/update", name)
		}
		if _, ok := Get(path.Dir(name) + "/LICENSE"); !ok {
			t.Errorf("%s has no licence", name)
		}
		if !strings.Contains("\n"+string(packages), "\n"+path.Base(path.Dir(name))+" ") {
			t.Errorf("%s is missing from the SBOM: run third_party/update", name)
		}
	}
}
