package containerd

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/internal/host/stall"
)

func TestDeletedMountSource(t *testing.T) {
	proc := t.TempDir()
	const mounts = "1 0 8:1 /a//deleted /dir ro\n2 0 8:1 /b//deleted /file ro\n3 0 8:1 /c /kept ro\n"
	if err := errors.Join(os.MkdirAll(proc+"/root/dir", 0o700), os.WriteFile(proc+"/mountinfo", []byte(mounts), 0o600)); err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct {
		source, target string
		want           bool
	}{
		"a deleted directory":   {"/gone", "/dir", true},
		"a recreated directory": {"/root", "/dir/", true},
		"a deleted file":        {"/gone", "/file", true},
		"a replaced file":       {"/mountinfo", "/file", false},
		"a file of the daemon":  {"/state/gone", "/file", false},
		"a swapped symlink":     {"/gone", "/kept", false},
	} {
		m := &mountProbe{path: proc + tt.source, target: tt.target, stateDir: proc + "/state"}
		root, _ := m.mountInfo(newProcDir(proc))
		if got := m.isDeleted(proc, root); got != tt.want {
			t.Errorf("%s: deleted = %t, want %t", name, got, tt.want)
		}
	}
}

func TestMountProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hung := &mountProbe{pending: make(chan string, 1), since: time.Now()}
		hung.check(procDir{})
		if hung.failure != "" {
			t.Errorf("reported immediately: %s", hung.failure)
		}
		time.Sleep(stall.Timeout)
		hung.check(procDir{})
		if hung.failure != "does not respond" {
			t.Errorf("a hang: %q", hung.failure)
		}
		hung.pending <- ""
		hung.check(procDir{})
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

func TestMountThatIsReadOnlyOnlyInTheContainer(t *testing.T) {
	proc := t.TempDir()
	const mounts = "1 0 8:1 /a /data rw,relatime\n2 1 8:1 /a /data ro,relatime\n3 0 8:1 /b /my\\040logs ro\n4 0 8:1 /c /kept rw,errors=remount-ro\n"
	if err := os.WriteFile(proc+"/mountinfo", []byte(mounts), 0o600); err != nil {
		t.Fatal(err)
	}
	const readOnly = "has become read-only in the container"
	for target, want := range map[string]string{"/data": readOnly, "/my logs/": readOnly, "/kept": "", "/other": ""} {
		m := &mountProbe{path: proc, target: target, stateDir: proc}
		if got := m.probe(newProcDir(proc)); got != want {
			t.Errorf("%s: got %q, want %q", target, got, want)
		}
		m.mayRemount = true
		if got := m.probe(newProcDir(proc)); got != "" {
			t.Errorf("%s, with CAP_SYS_ADMIN: %s", target, got)
		}
	}
}
