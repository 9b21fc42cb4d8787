package stall

import (
	"errors"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

func TestStoppedProcessIsReported(t *testing.T) {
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
	pid := cmd.Process.Pid
	synctest.Test(t, func(t *testing.T) {
		var s Watch
		signal(unix.SIGSTOP, unix.WSTOPPED)
		if stuck := s.Check(pid); stuck != "" {
			t.Errorf("reported immediately: %s", stuck)
		}
		stuck := ""
		for i := 0; stuck == "" && i < 1000; i++ { // the last context switch may follow the stop event
			time.Sleep(Timeout)
			stuck = s.Check(pid)
		}
		if !strings.Contains(stuck, "T (stopped)") {
			t.Errorf("a stopped process: %q", stuck)
		}
		signal(unix.SIGCONT, unix.WCONTINUED)
		if stuck := s.Check(pid, 0); stuck != "" {
			t.Errorf("after SIGCONT: %s", stuck)
		}
	})
}
