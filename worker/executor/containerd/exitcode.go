package containerd

import (
	"context"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/wait"
)

// exitWatcher holds a pidfd for a process. On startup, containerd discards tasks that exited while it
// was down, including their exit status. The kernel still reports the status through a pidfd (Linux
// 6.15 and later).
type exitWatcher struct {
	fd int // pidfd, or negative if there is none
}

// newExitWatcher opens a pidfd for a running process.
func newExitWatcher(pid uint32) exitWatcher {
	if pid == 0 {
		return exitWatcher{fd: -1}
	}
	fd, err := unix.PidfdOpen(int(pid), 0)
	if err != nil {
		fd = -1
	}
	return exitWatcher{fd: fd}
}

// exitCode returns the exit status as containerd would have reported it. It returns false if the
// process is still running or the kernel does not provide the status.
func (w exitWatcher) exitCode() (int32, bool) {
	if w.fd < 0 {
		return 0, false
	}
	info := unix.PidfdInfo{Mask: unix.PIDFD_INFO_EXIT}
	if err := unix.IoctlPidfdInfo(w.fd, &info); err != nil || info.Mask&unix.PIDFD_INFO_EXIT == 0 {
		return 0, false
	}
	status := unix.WaitStatus(info.Exit_code)
	if status.Signaled() {
		return 128 + int32(status.Signal()), true
	}
	return int32(status.ExitStatus()), true
}

// await waits until the process has exited, and returns immediately if there is no process. It
// returns ctx's error if ctx is done first.
func (w exitWatcher) await(ctx context.Context) error {
	for w.isAlive() {
		if !wait.Sleep(ctx, waitRetryDelay) {
			return context.Cause(ctx)
		}
	}
	return nil
}

func (w exitWatcher) isAlive() bool {
	if w.fd < 0 {
		return false
	}
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(w.fd), Events: unix.POLLIN}}, 0)
	// Only a readable pidfd proves an exit. An error proves nothing, because a signal can interrupt the poll.
	return err != nil || n == 0
}

func (w exitWatcher) close() {
	if w.fd >= 0 {
		_ = unix.Close(w.fd)
	}
}
