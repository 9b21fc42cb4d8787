package frontend

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/docker/cli/pkg/kvfile"
)

func TestUTF16FileIsNamed(t *testing.T) {
	path := filepath.Join(t.TempDir(), ".env")
	if err := os.WriteFile(path, []byte("\xff\xfeA\x00=\x001\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, docker := kvfile.Parse(path, nil)
	for _, err := range []error{docker, fmt.Errorf("failed to read %s: line 1: unexpected character", path)} {
		if got := message(err); got != path+" is encoded in UTF-16; save it as UTF-8" {
			t.Errorf("%v: got %q", err, got)
		}
	}
}
