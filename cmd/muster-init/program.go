package main

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

// start runs the command in its own process group. If there is a terminal, that group becomes the
// foreground group, so terminal signals reach only the command. It returns the PID, or 0 and the
// exit status.
func start(argv []string) (pid, status int) {
	path, err := exec.LookPath(argv[0])
	if err == nil || errors.Is(err, exec.ErrDot) {
		pid, err = syscall.ForkExec(path, argv, &syscall.ProcAttr{ //nolint:gosec // the purpose of an init is to run the given command
			Env: os.Environ(), Files: []uintptr{0, 1, 2},
			Sys: &syscall.SysProcAttr{Setpgid: true, Foreground: isTerminal(0), Ctty: 0},
		})
	}
	if err == nil {
		return pid, 0
	}
	reason := err.Error()
	if errno := syscall.Errno(0); errors.As(err, &errno) {
		reason = argv[0] + ": " + errno.Error()
	}
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return 0, fail(127, reason)
	}
	return 0, fail(126, reason)
}

func isTerminal(fd int) bool {
	_, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	return err == nil
}

// forwardedSignals returns the signals to forward to the command: all except those that concern the
// init process itself.
func forwardedSignals() (signals []os.Signal) {
	for s := syscall.Signal(1); s <= 64; s++ {
		switch s {
		case syscall.SIGCHLD, syscall.SIGTTIN, syscall.SIGTTOU:
		case syscall.SIGURG: // used internally by the Go runtime
		default:
			signals = append(signals, s)
		}
	}
	return signals
}

// forwardSignal forwards a signal to the command.
func forwardSignal(pid int, s os.Signal) {
	if number, ok := s.(syscall.Signal); ok {
		_ = syscall.Kill(pid, number) // may fail if the command has switched to another user
	}
}

// reap reaps every exited process, including adopted orphans. The result "over" is true if the command itself has
// exited.
func reap(program int) (status int, over bool) {
	for {
		var ws syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &ws, syscall.WNOHANG, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
		case err != nil || pid == 0:
			return status, over
		case pid == program && ws.Signaled():
			status, over = 128+int(ws.Signal()), true
		case pid == program:
			status, over = ws.ExitStatus(), true
		}
	}
}
