package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// exitWatcher holds a pidfd for a process. On startup, containerd discards tasks that exited while it
// was down, including their exit status. The kernel still reports the status through a pidfd (Linux
// 6.15 and later).
type exitWatcher struct {
	fd  int // pidfd, or negative if there is none
	pid uint32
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
	return exitWatcher{fd: fd, pid: pid}
}

// exitCode returns the exit status as containerd would have reported it. It returns false if the
// process is still running or the kernel does not provide the status.
func (w exitWatcher) exitCode() (int32, bool) {
	status, known := w.waitStatus()
	if status.Signaled() {
		return 128 + int32(status.Signal()), known
	}
	return int32(status.ExitStatus()), known
}

func (w exitWatcher) waitStatus() (status unix.WaitStatus, known bool) {
	if w.fd < 0 || w.isAlive() {
		return 0, false
	}
	// The pidfd has the status only once the parent has reaped the process. Until then, the PID is not reused.
	status, isZombie := parseZombieStatus(readFile(fmt.Sprintf("/proc/%d/stat", w.pid)))
	if isZombie && unix.PidfdSendSignal(w.fd, 0, nil, 0) == nil {
		return status, true
	}
	info := unix.PidfdInfo{Mask: unix.PIDFD_INFO_EXIT}
	if err := unix.IoctlPidfdInfo(w.fd, &info); err != nil || info.Mask&unix.PIDFD_INFO_EXIT == 0 {
		return 0, false
	}
	return unix.WaitStatus(info.Exit_code), true
}

// parseZombieStatus parses the fields state and exit_code of /proc/PID/stat (proc(5)).
func parseZombieStatus(stat string) (status unix.WaitStatus, isZombie bool) {
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:])
	if len(fields) < 50 || fields[0] != "Z" {
		return 0, false
	}
	code, err := strconv.ParseUint(fields[49], 10, 32)
	return unix.WaitStatus(code), err == nil
}

// await waits until the process has exited, and returns immediately if there is no process. It
// returns ctx's error if ctx is done first. It uses the runtime's poller, so it costs no CPU time.
func (w exitWatcher) await(ctx context.Context) error {
	if !w.isAlive() {
		return nil
	}
	fd, err := unix.FcntlInt(uintptr(w.fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("watch the process: %w", err)
	}
	err = unix.SetNonblock(fd, true)
	file := os.NewFile(uintptr(fd), "pidfd")
	defer file.Close()
	conn, errConn := file.SyscallConn()
	if err := cmp.Or(err, errConn); err != nil {
		return fmt.Errorf("watch the process: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { _ = file.SetReadDeadline(time.Now()) })
	defer stop()
	if err := conn.Read(func(uintptr) bool { return !w.isAlive() }); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

func (w exitWatcher) isAlive() bool {
	if w.fd < 0 {
		return false
	}
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(w.fd), Events: unix.POLLIN}}, 0)
		if !errors.Is(err, unix.EINTR) {
			return err != nil || n == 0 // only a readable pidfd proves an exit
		}
	}
}

func (w exitWatcher) close() {
	if w.fd >= 0 {
		_ = unix.Close(w.fd)
	}
}
