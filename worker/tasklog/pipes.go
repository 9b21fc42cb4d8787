package tasklog

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/wait"
	logspb "github.com/muster/muster/proto/logs/v1"
)

// Suffixes of the pipe names, by stream.
const (
	stdoutExt = ".stdout"
	stderrExt = ".stderr"
)

// PipeDir is the directory of the tasks' pipes; the logger watches it.
func PipeDir(runDir string) string { return filepath.Join(runDir, "pipes") }

// Pipes are the named pipes that a task's process writes to.
type Pipes struct {
	// Stdout and Stderr are paths; a task with a terminal has no Stderr.
	Stdout, Stderr string
}

// PipesOf returns the paths of a task's pipes.
func PipesOf(runDir, taskID string, tty bool) Pipes {
	p := Pipes{Stdout: filepath.Join(PipeDir(runDir), taskID+stdoutExt)}
	if !tty {
		p.Stderr = filepath.Join(PipeDir(runDir), taskID+stderrExt)
	}
	return p
}

// Nowhere returns the outputs for a process whose logs are discarded. Normally the process writes directly
// to the null device. If it has a terminal or stdin, the shim has to copy its streams. The shim then copies
// the output to the null device.
func Nowhere(tty, stdin bool) Pipes {
	switch {
	case tty:
		return Pipes{Stdout: os.DevNull}
	case stdin:
		return Pipes{Stdout: os.DevNull, Stderr: os.DevNull}
	}
	return Pipes{}
}

// Create recreates the pipes and holds both ends open, so that opening them does not block and no output
// is lost. The limits are passed to the logger, which enforces them. Create does nothing for the result of
// Nowhere.
func (p Pipes) Create(limits Limits) (*Hold, error) {
	h := &Hold{}
	task, kept := strings.CutSuffix(p.Stdout, stdoutExt)
	if !kept {
		return h, nil
	}
	if err := os.MkdirAll(filepath.Dir(p.Stdout), 0o711); err != nil {
		return nil, fmt.Errorf("create pipe directory: %w", err)
	}
	if limits != (Limits{}) {
		if err := limits.write(task + limitsExt); err != nil {
			return nil, err
		}
	}
	for _, path := range []string{p.Stdout, p.Stderr} {
		if path == "" {
			continue
		}
		fd, err := makePipe(path)
		if err != nil {
			h.Close()
			return nil, err
		}
		h.fds = append(h.fds, fd)
	}
	return h, nil
}

// Hold keeps pipes open.
type Hold struct {
	fds []int
}

// Close releases the pipes.
func (h *Hold) Close() {
	for _, fd := range h.fds {
		_ = unix.Close(fd)
	}
	h.fds = nil
}

// Await waits up to timeout until the logger is reading the pipes. If a task exits before the logger has opened the
// pipes, the task's output is lost.
func (h *Hold) Await(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout,
		fmt.Errorf("the logger is not reading after %v: %w", timeout, errdefs.ErrUnavailable))
	defer cancel()
	for _, fd := range h.fds {
		for !loggerHasPipe(fd) {
			if !wait.Sleep(ctx, time.Millisecond) {
				return context.Cause(ctx)
			}
		}
	}
	return nil
}

// loggerHasPipe reports whether the logger has the pipe open. The logger holds a shared lock on the pipe, and the lock
// is released when the logger exits.
func loggerHasPipe(fd int) bool {
	if unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB) != nil {
		return true
	}
	_ = unix.Flock(fd, unix.LOCK_UN)
	return false
}

// makePipe creates a pipe and opens both ends. It renames the pipe into place last, so a pipe is already open when the
// logger first sees it.
func makePipe(path string) (int, error) {
	draft := path + ".new"
	_ = os.Remove(draft)
	if err := unix.Mkfifo(draft, 0o600); err != nil {
		return -1, fmt.Errorf("create pipe %s: %w", path, err)
	}
	fd, err := unix.Open(draft, unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err == nil {
		err = os.Rename(draft, path)
	}
	if err != nil {
		_ = os.Remove(draft)
		return -1, fmt.Errorf("open pipe %s: %w", path, err)
	}
	return fd, nil
}

// RemovePipes removes a task's pipes and limits. A logger that has the pipes open still reads the
// remaining output.
func RemovePipes(runDir, taskID string) error {
	var errs []error
	for _, ext := range []string{stdoutExt, stderrExt, limitsExt} {
		err := os.Remove(filepath.Join(PipeDir(runDir), taskID+ext))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// PipeTasks lists the tasks that have pipes.
func PipeTasks(runDir string) ([]string, error) {
	entries, err := os.ReadDir(PipeDir(runDir))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	var ids []string
	for _, e := range entries {
		if taskID, stream, ok := parsePipe(e.Name()); ok && stream == stdout {
			ids = append(ids, taskID)
		}
	}
	return ids, nil
}

// Short names of the streams.
const (
	stdout = logspb.LogMessage_STREAM_STDOUT
	stderr = logspb.LogMessage_STREAM_STDERR
)

// parsePipe returns the task and stream for a pipe's file name.
func parsePipe(name string) (taskID string, stream logspb.LogMessage_Stream, ok bool) {
	if taskID, ok = strings.CutSuffix(name, stdoutExt); ok {
		return taskID, stdout, true
	}
	taskID, ok = strings.CutSuffix(name, stderrExt)
	return taskID, stderr, ok
}
