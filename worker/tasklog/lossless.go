package tasklog

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/wait"
)

const (
	// losslessExt is the suffix of a tap that slows its task down instead of dropping output.
	losslessExt = ".lossless"
	// pipeBuf is PIPE_BUF: the kernel accepts a write of up to this size completely or not at all.
	pipeBuf = 4096
)

// OpenLosslessTap returns a tap that receives all output of the task's current process or, if it has none, of its next
// process. The task blocks while the tap is full, and continues when the tap is closed or the calling process dies.
func OpenLosslessTap(ctx context.Context, runDir, taskID string) (*Tap, error) {
	if err := os.MkdirAll(PipeDir(runDir), 0o711); err != nil {
		return nil, fmt.Errorf("create pipe directory: %w", err)
	}
	t, hold, err := newTap(runDir, taskID, losslessExt)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, tapTimeout)
	defer cancel()
	// Wait for the logger to open the tap only if the task already has a process. A later process needs no wait: its
	// pipes are created after the tap, and the logger opens pipes in the order of their creation.
	for exists(PipesOf(runDir, taskID, true).Stdout) && exists(t.writer.Name()) && !loggerHasPipe(hold.fds[0]) {
		if !wait.Sleep(ctx, time.Millisecond) {
			t.Close()
			return nil, fmt.Errorf("attach to the output: the logger is not reading: %w", errdefs.ErrUnavailable)
		}
	}
	return t, nil
}

// Unblock lets the logger receive the last output of a process that has exited, even if a lossless tap is full. Call it
// before the process is deleted, because on deletion the shim discards any output that it could not write.
func Unblock(runDir, taskID string) {
	pipes := PipesOf(runDir, taskID, false)
	for _, path := range []string{pipes.Stdout, pipes.Stderr} {
		// Enlarge the pipe, so that the shim can write its remaining output and close the pipe. The logger then reads
		// the pipe to the end.
		if fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0); err == nil {
			_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETPIPE_SZ, tapSize)
			_ = unix.Close(fd)
		}
	}
}

// losslessTaps are the logger's ends of the lossless taps, by path.
type losslessTaps map[string]*losslessEnd

type losslessEnd struct {
	taskID string
	fd     int
	// queue is the output that did not fit into the tap. The task's pipes are not read until the queue is empty.
	queue []queuedOutput
	// ended is set once the task's output is complete. The tap is closed when its queue is empty.
	ended bool
}

type queuedOutput struct {
	kind byte
	data []byte
}

// take opens the file if it is a lossless tap. Epoll reports an event when the tap has room again or has lost
// its reader.
func (all losslessTaps) take(epoll int, dir, name string) {
	path := filepath.Join(dir, name)
	if !strings.HasSuffix(name, losslessExt) || all[path] != nil {
		return
	}
	taskID, _, _ := strings.Cut(name, "@")
	fd, err := unix.Open(path, unix.O_WRONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil { // no reader: the daemon that created the tap has died
		_ = os.Remove(path)
		return
	}
	all[path] = &losslessEnd{taskID: taskID, fd: fd}
	_, errSize := unix.FcntlInt(uintptr(fd), unix.F_SETPIPE_SZ, tapSize)
	errPoll := unix.EpollCtl(epoll, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLOUT | unix.EPOLLET, Fd: int32(fd)})
	if errors.Join(errSize, errPoll) != nil || unix.Flock(fd, unix.LOCK_SH) != nil {
		all.remove(path)
	}
}

// write queues data from a task's pipe for each of the task's taps.
func (all losslessTaps) write(p *pipe, data []byte) {
	for _, t := range all {
		if t.taskID == p.taskID && !t.ended {
			t.queue = append(t.queue, queuedOutput{byte(p.stream), slices.Clone(data)})
		}
	}
}

// end records that a task's output is complete.
func (all losslessTaps) end(taskID string) {
	for _, t := range all {
		t.ended = t.ended || t.taskID == taskID
	}
}

// flush writes the queues, closes the taps that are complete or broken, and returns the tasks with a full tap.
func (all losslessTaps) flush() (blocked []string) {
	for path, t := range all {
		switch err := t.flush(); {
		case errors.Is(err, unix.EAGAIN) && !t.ended:
			blocked = append(blocked, t.taskID)
		case errors.Is(err, unix.EAGAIN):
		case err != nil || t.ended:
			all.remove(path)
		}
	}
	return blocked
}

// flush writes the queue to the tap. It never writes a partial frame, so that the next logger can continue
// after a crash.
func (t *losslessEnd) flush() error {
	for len(t.queue) > 0 {
		next := &t.queue[0]
		data := next.data
		if waiting, err := unix.IoctlGetInt(t.fd, unix.TIOCINQ); err != nil || waiting > tapBacklog {
			data = data[:min(len(data), pipeBuf-frameHeader)]
		}
		if _, err := unix.Writev(t.fd, [][]byte{binary.BigEndian.AppendUint32([]byte{next.kind}, uint32(len(data))), data}); err != nil {
			return err
		}
		if next.data = next.data[len(data):]; len(next.data) == 0 {
			t.queue = slices.Delete(t.queue, 0, 1)
		}
	}
	return nil
}

func (all losslessTaps) remove(path string) {
	_ = unix.Close(all[path].fd)
	_ = os.Remove(path)
	delete(all, path)
}

// close leaves the taps to the next logger.
func (all losslessTaps) close() {
	for _, t := range all {
		_ = unix.Close(t.fd)
	}
}

// removed handles the deletion of a file in the pipe directory. If the file is a lossless tap and its task's process
// has not started yet, the method ends that tap.
func (l *logger) removed(name string) {
	if t := l.lossless[filepath.Join(PipeDir(l.cfg.RunDir), name)]; t != nil && l.sinks[t.taskID] == nil {
		t.ended = true
	}
}

// throttle stops polling a task's pipes while one of the task's lossless taps is full. Epoll still reports a pipe whose
// writers are gone, so the remaining output of an exited process always reaches its log.
func (l *logger) throttle() {
	blocked := l.lossless.flush()
	if len(blocked) == 0 && !l.throttling {
		return
	}
	l.throttling = len(blocked) > 0
	for fd, p := range l.pipes {
		if block := slices.Contains(blocked, p.taskID); block != p.blocked {
			event := unix.EpollEvent{Events: unix.EPOLLIN, Fd: fd}
			if p.blocked = block; block {
				event.Events = 0
			}
			_ = unix.EpollCtl(l.epoll, unix.EPOLL_CTL_MOD, p.fd, &event) // fails only for an unregistered descriptor
		}
	}
}
