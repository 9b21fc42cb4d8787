package program

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// TestRestartKeepsOriginalEnvironment restarts a copy of the test binary that has removed a variable.
func TestRestartKeepsOriginalEnvironment(t *testing.T) {
	const stage, restarted = "MUSTER_TEST_RESTART", "restarted"
	switch {
	case os.Args[len(os.Args)-1] == restarted:
		fmt.Printf("socket=%s;", os.Getenv("NOTIFY_SOCKET"))
	case os.Getenv(stage) != "":
		os.Args = append(os.Args, restarted)
		t.Fatal(Run(t.Context(), func(_ context.Context, installed Installed) error {
			installed.Restart()
			return os.Unsetenv("NOTIFY_SOCKET")
		}))
	default:
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), stage+"=1", "NOTIFY_SOCKET=/notify")
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "socket=/notify;") {
			t.Errorf("the restarted binary printed %q (%v), want the original NOTIFY_SOCKET", out, err)
		}
	}
}
