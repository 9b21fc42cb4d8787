package containerd

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/internal/host/stall"
)

func TestMountProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hung := &mountProbe{pending: make(chan string, 1), since: time.Now()}
		hung.check(0)
		if hung.failure != "" {
			t.Errorf("reported immediately: %s", hung.failure)
		}
		time.Sleep(stall.Timeout)
		hung.check(0)
		if hung.failure != "does not respond" {
			t.Errorf("a hang: %q", hung.failure)
		}
		hung.pending <- ""
		hung.check(0)
		if hung.failure != "" {
			t.Errorf("after a response: %s", hung.failure)
		}
	})
	for path, want := range map[string]string{"/proc": "", filepath.Join(t.TempDir(), "gone"): "is not accessible: no such file or directory"} {
		if got := (&mountProbe{path: path}).probeBind(); got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}
