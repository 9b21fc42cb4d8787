package needs

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// TestMissingPrerequisiteFailsOnlyInCI runs itself in a child process, where it requires files that do not exist.
func TestMissingPrerequisiteFailsOnlyInCI(t *testing.T) {
	if os.Getenv("MUSTER_TEST_CHILD") != "" {
		t.Run("program", func(t *testing.T) { Programs(t, "no-such-program") })
		t.Run("download", func(t *testing.T) { Cached(t, "no-such-download") })
		t.Run("build", func(t *testing.T) { Runtime(t, "no-such-binary") })
		return
	}
	for _, tt := range []struct{ ci, short, want string }{
		{"true", "false", "FAIL"},
		{"true", "true", "SKIP"},
		{"", "false", "SKIP"},
	} {
		cmd := exec.Command(os.Args[0], "-test.v", "-test.run="+t.Name(), "-test.short="+tt.short)
		cmd.Env = append(os.Environ(), "MUSTER_TEST_CHILD=1", "CI="+tt.ci)
		out, err := cmd.CombinedOutput()
		if strings.Count(string(out), "--- "+tt.want+": "+t.Name()+"/") != 3 {
			t.Errorf("CI=%s, -short=%s: want three subtests to %s, got %v:\n%s", tt.ci, tt.short, tt.want, err, out)
		}
	}
}
