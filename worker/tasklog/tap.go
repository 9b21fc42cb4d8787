package tasklog

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// A tap is a named pipe, TASK@RANDOM.tap, into which the logger copies a task's live output. It
// carries frames: a kind, a four-byte length, and that much data.
const (
	tapExt      = ".tap"
	frameHeader = 5
	// frameDropped is the only frame kind besides stdout and stderr.
	frameDropped = 0xff

	// tapSize is the pipe's capacity. tapBacklog is the limit on unread data in the pipe. The kernel fills each of the
	// pipe's pages at least halfway, so this limit always leaves room for one more frame. Every frame is therefore
	// written completely.
	tapSize    = 1 << 20
	tapBacklog = 384 << 10

	// tapTimeout is how long to wait for a logger that is restarting.
	tapTimeout = 5 * time.Second
)

// Tap is a task's live output, byte for byte and without line buffering.
type Tap struct {
	pipe *os.File
	// writer prevents EOF on the pipe when the logger restarts.
	writer *os.File
}

// OpenTap returns once the logger feeds the tap. The task must have pipes.
func OpenTap(ctx context.Context, runDir, taskID string) (*Tap, error) {
	t, hold, err := newTap(runDir, taskID, tapExt)
	if err != nil {
		return nil, err
	}
	if err := hold.Await(ctx, tapTimeout); err != nil {
		t.Close()
		return nil, fmt.Errorf("attach to the output: %w", err)
	}
	return t, nil
}

// newTap creates a tap. The tap owns the descriptor of the returned Hold.
func newTap(runDir, taskID, ext string) (*Tap, *Hold, error) {
	path := filepath.Join(PipeDir(runDir), taskID+"@"+rand.Text()+ext)
	fd, err := makePipe(path)
	if err != nil {
		return nil, nil, err
	}
	t := &Tap{writer: os.NewFile(uintptr(fd), path)}
	// Reopen the pipe through its descriptor. If the task's output has just ended, the logger may already
	// have unlinked the pipe.
	if t.pipe, err = os.OpenFile("/proc/self/fd/"+strconv.Itoa(fd), os.O_RDONLY|unix.O_NONBLOCK, 0); err != nil {
		t.Close()
		return nil, nil, fmt.Errorf("attach to the output: %w", err)
	}
	return t, &Hold{fds: []int{fd}}, nil
}

// TapOutput receives a tap's output. It must not retain the data.
type TapOutput interface {
	Stdout(data []byte)
	Stderr(data []byte)
	// Dropped reports a gap in the output. Unless a tap is lossless, it drops output when it is full, so that the task
	// never blocks.
	Dropped()
}

// CopyTo forwards the output to out. It returns on Close, or once Finish has been called and the pipe is drained.
func (t *Tap) CopyTo(out TapOutput) {
	var header [frameHeader]byte
	buf := make([]byte, readSize)
	for {
		if _, err := io.ReadFull(t.pipe, header[:]); err != nil {
			return
		}
		data := buf[:min(binary.BigEndian.Uint32(header[1:]), readSize)]
		if _, err := io.ReadFull(t.pipe, data); err != nil {
			return
		}
		switch header[0] {
		case byte(stdout):
			out.Stdout(data)
		case byte(stderr):
			out.Stderr(data)
		case frameDropped:
			out.Dropped()
		}
	}
}

// Finish signals that the task has exited.
func (t *Tap) Finish() {
	_ = t.writer.Close()
	if strings.HasSuffix(t.writer.Name(), losslessExt) {
		_ = os.Remove(t.writer.Name()) // ends a lossless tap whose process never started; see logger.removed
	}
}

// Close removes the tap. It is idempotent.
func (t *Tap) Close() {
	t.Finish()
	_ = t.pipe.Close()
	_ = os.Remove(t.writer.Name())
}

// taps are the logger's ends of the taps, by path.
type taps map[string]*tapEnd

type tapEnd struct {
	taskID   string
	fd       int
	dropping bool
}

// take opens the file if it is a tap, and closes the taps that were removed.
func (all taps) take(dir, name string) {
	path := filepath.Join(dir, name)
	if !strings.HasSuffix(name, tapExt) || all[path] != nil {
		return
	}
	for other := range all {
		if _, err := os.Lstat(other); err != nil {
			all.remove(other)
		}
	}
	taskID, _, _ := strings.Cut(name, "@")
	fd, err := unix.Open(path, unix.O_WRONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil { // no reader: the daemon that created the tap has died
		_ = os.Remove(path)
		return
	}
	all[path] = &tapEnd{taskID: taskID, fd: fd}
	_, errTask := os.Lstat(filepath.Join(dir, taskID+stdoutExt)) // the task's pipe must exist, or nothing would end the tap
	_, errSize := unix.FcntlInt(uintptr(fd), unix.F_SETPIPE_SZ, tapSize)
	if errors.Join(errTask, errSize) != nil || unix.Flock(fd, unix.LOCK_SH) != nil {
		all.remove(path)
	}
}

// write copies data from a task's pipe into the task's taps.
func (all taps) write(p *pipe, data []byte) {
	for path, t := range all {
		if t.taskID == p.taskID && t.write(byte(p.stream), data) != nil {
			all.remove(path)
		}
	}
}

func (t *tapEnd) write(kind byte, data []byte) error {
	waiting, err := unix.IoctlGetInt(t.fd, unix.TIOCINQ)
	// After a drop, keep dropping until the pipe is empty: one long gap is easier to read than many short
	// ones.
	if err != nil || t.dropping && waiting > 0 {
		return err
	}
	if t.dropping = waiting > tapBacklog; t.dropping {
		kind, data = frameDropped, nil
	}
	_, err = unix.Writev(t.fd, [][]byte{binary.BigEndian.AppendUint32([]byte{kind}, uint32(len(data))), data})
	return err
}

// end removes the taps of a task whose output has ended.
func (all taps) end(taskID string) {
	for path, t := range all {
		if t.taskID == taskID {
			all.remove(path)
		}
	}
}

func (all taps) remove(path string) {
	_ = unix.Close(all[path].fd)
	_ = os.Remove(path)
	delete(all, path)
}

// close leaves the taps to the next logger.
func (all taps) close() {
	for _, t := range all {
		_ = unix.Close(t.fd)
	}
}
