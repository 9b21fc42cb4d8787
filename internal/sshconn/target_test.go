package sshconn

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/integration/needs"
)

func TestSettingsForInteractiveLoginsAreOverridden(t *testing.T) {
	needs.Programs(t, "ssh")
	config := filepath.Join(t.TempDir(), "config")
	if err := os.WriteFile(config, []byte("Host alias\nRemoteCommand tmux attach\nRequestTTY force\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	// With -G, ssh prints its settings instead of connecting.
	settings, err := exec.Command("ssh", append([]string{"-G", "-F", config}, Target{Host: "alias"}.Args("true")...)...).CombinedOutput()
	if err != nil || strings.Contains(string(settings), "tmux") || strings.Contains(string(settings), "requesttty force") {
		t.Errorf("%v: %s", err, settings)
	}
}
