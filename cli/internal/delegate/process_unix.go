//go:build unix

package delegate

import (
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

var relayedSignals = []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2}

// replaceProcess returns only on failure.
func replaceProcess(path string, args, environ []string) error {
	return syscall.Exec(path, append([]string{path}, args...), environ)
}

// separateGroup gives cmd its own process group, unless it may need the terminal. A CI runner signals the
// entire process group. In a shared group, the helper would receive each signal twice: once from the runner
// and once relayed by muster.
func separateGroup(cmd *exec.Cmd) {
	tty, err := os.Open("/dev/tty")
	if err == nil {
		_ = tty.Close()
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: err != nil}
}

// sentByTerminal reports whether a signal probably came from a key press. The helper is in the same process
// group, so it has already received such a signal. Relaying the signal would deliver it twice, and Compose
// kills its containers on the second interrupt.
func sentByTerminal(s os.Signal) bool {
	if s != syscall.SIGINT && s != syscall.SIGQUIT {
		return false
	}
	tty, err := os.Open("/dev/tty")
	if err != nil {
		return false
	}
	defer tty.Close()
	foreground, err := unix.IoctlGetInt(int(tty.Fd()), unix.TIOCGPGRP)
	return err == nil && foreground == syscall.Getpgrp()
}

// exitStatus returns the status that a shell would report.
func exitStatus(exit *exec.ExitError) int {
	if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal())
	}
	return exit.ExitCode()
}
