package containerd

import (
	"os"
	"testing"
)

func TestExitMessage(t *testing.T) {
	m := &Managed{cfg: ManagedConfig{StateDir: t.TempDir()}}
	for log, want := range map[string]string{
		"": "",
		"level=error\ncontainerd: unsupported config\n":   "unsupported config",
		"containerd: unsupported config\nlevel=warning\n": "",
	} {
		if err := os.WriteFile(m.logFile(), []byte(log), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := m.ExitMessage(); got != want {
			t.Errorf("log %q: got %q, want %q", log, got, want)
		}
	}
}
