package address

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
)

func TestDamagedSettings(t *testing.T) {
	dir := t.TempDir()
	if _, err := Load(dir); !errdefs.IsDataLoss(err) || !strings.Contains(err.Error(), "is missing: restore it") {
		t.Errorf("without the file: %v", err)
	}
	if err := os.WriteFile(filepath.Join(dir, SettingsFile), []byte(`{"listen":"0.0`), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(dir); !errdefs.IsDataLoss(err) || !strings.Contains(err.Error(), "is damaged") {
		t.Errorf("with a truncated file: %v", err)
	}
}
