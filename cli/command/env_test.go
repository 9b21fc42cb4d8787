package command

import (
	"os"
	"testing"
)

// TestTerminalWithoutASize checks that a terminal without a size still counts as a terminal, so no
// archive is written to it.
func TestTerminalWithoutASize(t *testing.T) {
	pty, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Skipf("needs a terminal: %v", err)
	}
	defer pty.Close()
	if env, _ := NewEnv(nil, pty, pty, "test"); env.Width != fallbackWidth {
		t.Errorf("the width is %d", env.Width)
	}
}

func TestSupportsRedraw(t *testing.T) {
	for kind, want := range map[string]bool{"": false, "dumb": false, "xterm-256color": true, "linux": true} {
		if got := supportsRedraw(kind); got != want {
			t.Errorf("TERM=%q: redrawn %v, want %v", kind, got, want)
		}
	}
}
