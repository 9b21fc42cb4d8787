package supervise

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// process refers to a process by its pidfd, which is unaffected by PID reuse.
type process struct {
	pid  int
	file *os.File
	// adopted is true if no exec.Cmd waits for the process.
	adopted bool
}

// open opens a pidfd for a running process.
func open(pid int) (*process, error) {
	fd, err := unix.PidfdOpen(pid, unix.PIDFD_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("open pidfd of process %d: %w", pid, err)
	}
	return &process{pid: pid, file: os.NewFile(uintptr(fd), "pidfd")}, nil
}

// adopt opens the process named in a PID file, unless another process has reused the PID. It also returns the
// fingerprint stored in the file.
func adopt(pidFile string) (p *process, fingerprint string, err error) {
	raw, err := os.ReadFile(pidFile)
	if err != nil {
		return nil, "", err
	}
	var pid int
	var started, boot string
	if n, err := fmt.Sscan(string(raw), &pid, &started, &boot, &fingerprint); n < 4 {
		return nil, "", fmt.Errorf("read %s: %w", pidFile, err)
	}
	if p, err = open(pid); err != nil {
		return nil, "", err
	}
	// Compare after opening: if the start time still matches, the pidfd refers to the right process.
	if now, err := startTime(pid); err != nil || now != started+" "+boot {
		p.close()
		return nil, "", fmt.Errorf("pid %d now belongs to another process", pid)
	}
	p.adopted = true
	return p, fingerprint, nil
}

// writePidFile records a PID, the process's start time and a fingerprint. The start time is needed because
// PIDs are reused. The fingerprint must be a single word.
func writePidFile(path string, pid int, fingerprint string) error {
	started, err := startTime(pid)
	if err != nil {
		return err
	}
	draft := path + ".new"
	if err := os.WriteFile(draft, fmt.Appendf(nil, "%d %s %s\n", pid, started, fingerprint), 0o644); err != nil {
		return fmt.Errorf("write pid file: %w", err)
	}
	if err := os.Rename(draft, path); err != nil {
		return fmt.Errorf("write pid file: %w", err)
	}
	return nil
}

// startTime returns a process's start time in ticks since boot, followed by the boot ID. A zombie
// counts as exited.
func startTime(pid int) (string, error) {
	raw, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return "", fmt.Errorf("read status of process %d: %w", pid, err)
	}
	// The name in parentheses may contain any character; state is the field after it.
	fields := strings.Fields(string(raw[strings.LastIndexByte(string(raw), ')')+1:]))
	if len(fields) < 20 || fields[0] == "Z" || fields[0] == "X" {
		return "", fmt.Errorf("process %d has exited", pid)
	}
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", fmt.Errorf("read boot id: %w", err)
	}
	return fields[19] + " " + strings.TrimSpace(string(boot)), nil
}

// wait returns nil once the process has exited.
func (p *process) wait(ctx context.Context) error {
	_ = p.file.SetReadDeadline(time.Time{})
	stop := context.AfterFunc(ctx, func() { _ = p.file.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	raw, err := p.file.SyscallConn()
	if err != nil {
		return fmt.Errorf("wait for process %d: %w", p.pid, err)
	}
	err = raw.Read(func(fd uintptr) bool {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		return err == nil && n > 0
	})
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return context.Cause(ctx)
	}
	return err
}

// signal sends a signal. It is not an error if the process has already exited.
func (p *process) signal(sig syscall.Signal) error {
	raw, err := p.file.SyscallConn()
	if err != nil {
		return err
	}
	var sent error
	err = raw.Control(func(fd uintptr) { sent = unix.PidfdSendSignal(int(fd), sig, nil, 0) })
	if errors.Is(sent, unix.ESRCH) {
		sent = nil
	}
	return errors.Join(err, sent)
}

// close closes the pidfd. It also reaps an adopted process that has exited, because a daemon that restarted
// by exec is still the parent of that process.
func (p *process) close() {
	if raw, err := p.file.SyscallConn(); err == nil && p.adopted {
		_ = raw.Control(func(fd uintptr) { _ = unix.Waitid(unix.P_PIDFD, int(fd), nil, unix.WEXITED|unix.WNOHANG, nil) })
	}
	_ = p.file.Close()
}
