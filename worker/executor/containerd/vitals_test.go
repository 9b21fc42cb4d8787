package containerd

import (
	"errors"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

func TestStallsReportAStoppedProcess(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "sleep", "1d")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
	signal := func(sig unix.Signal, event int) {
		if err := errors.Join(cmd.Process.Signal(sig), unix.Waitid(unix.P_PID, cmd.Process.Pid, new(unix.Siginfo), event, nil)); err != nil {
			t.Fatal(err)
		}
	}
	pid := strconv.Itoa(cmd.Process.Pid)
	synctest.Test(t, func(t *testing.T) {
		var s Stalls
		signal(unix.SIGSTOP, unix.WSTOPPED)
		if stuck := s.Check(pid); stuck != "" {
			t.Errorf("reported immediately: %s", stuck)
		}
		stuck := ""
		for i := 0; stuck == "" && i < 1000; i++ { // the last context switch may follow the stop event
			time.Sleep(stallTime)
			stuck = s.Check(pid)
		}
		if !strings.Contains(stuck, "T (stopped)") {
			t.Errorf("a stopped process: %q", stuck)
		}
		signal(unix.SIGCONT, unix.WCONTINUED)
		if stuck := s.Check(pid, "0"); stuck != "" {
			t.Errorf("after SIGCONT: %s", stuck)
		}
	})
}

func TestMountProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hung := &mountProbe{pending: make(chan string, 1), since: time.Now()}
		if hung.check(); hung.failure != "" {
			t.Errorf("reported immediately: %s", hung.failure)
		}
		time.Sleep(stallTime)
		if hung.check(); hung.failure != "does not respond" {
			t.Errorf("a hang: %q", hung.failure)
		}
		hung.pending <- ""
		if hung.check(); hung.failure != "" {
			t.Errorf("after a response: %s", hung.failure)
		}
	})
	for path, want := range map[string]string{"/proc": "", filepath.Join(t.TempDir(), "gone"): "is not accessible: no such file or directory"} {
		if got := (&mountProbe{path: path}).probe(); got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}
