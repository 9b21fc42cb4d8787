package session

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Stdio contains the paths of a process's streams, as the shim expects them. An empty path means no
// stream.
type Stdio struct{ Stdin, Stdout, Stderr string }

// makePipes creates the named pipes of a command.
func makePipes(cfg Config) (Stdio, error) {
	switch {
	case cfg.Detached && cfg.TTY:
		return Stdio{Stdout: os.DevNull}, nil
	case cfg.Detached:
		return Stdio{}, nil
	}
	errs := []error{os.MkdirAll(cfg.Dir, 0o700)}
	pipe := func(stream string, wanted bool) string {
		if !wanted {
			return ""
		}
		path := filepath.Join(cfg.Dir, cfg.Exec+"-"+stream) // as containerd's client names them
		errs = append(errs, unix.Mkfifo(path, 0o600))
		return path
	}
	paths := Stdio{pipe("stdin", cfg.Stdin), pipe("stdout", true), pipe("stderr", !cfg.TTY)}
	if err := errors.Join(errs...); err != nil {
		return Stdio{}, fmt.Errorf("create pipes: %w", err)
	}
	return paths, nil
}

// outputGracePeriod is the total time to wait for more output after a process has exited. The wait is limited because
// background processes could keep the pipes open forever.
const outputGracePeriod = 2 * time.Second

// maxBytesAfterExit limits the bytes read after the process has exited. It exceeds the capacity of the pipes.
const maxBytesAfterExit = 2 << 20

// outputPipe is the read end of a process's output pipe.
type outputPipe struct {
	file  *os.File
	ended atomic.Bool
}

func openOutputPipe(path string) (*outputPipe, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	return &outputPipe{file: f}, err
}

// copyTo passes output to emit. Time spent in emit does not count toward outputGracePeriod, so a slow
// client loses nothing.
func (o *outputPipe) copyTo(emit func([]byte)) {
	buf := make([]byte, 32<<10)
	for left, late := outputGracePeriod, 0; late < maxBytesAfterExit; {
		ended, start := o.ended.Load(), time.Now()
		if ended {
			_ = o.file.SetReadDeadline(start.Add(left))
		}
		n, err := o.file.Read(buf)
		if err != nil {
			return
		}
		if ended {
			left, late = left-time.Since(start), late+n
		}
		emit(buf[:n])
	}
}

// end records that the process has exited.
func (o *outputPipe) end() {
	o.ended.Store(true)
	_ = o.file.SetReadDeadline(time.Now().Add(outputGracePeriod))
}

// discard empties the pipe until it is closed, so that the shim does not block on it.
func (o *outputPipe) discard() {
	_ = o.file.SetReadDeadline(time.Time{})
	_, _ = io.Copy(io.Discard, o.file)
}

// input is the write end of a process's stdin. The zero value represents a process without stdin.
type input struct{ pipe io.WriteCloser }

// Write implements executor.Process.
func (in input) Write(p []byte) (int, error) {
	if in.pipe == nil {
		return 0, io.ErrClosedPipe
	}
	return in.pipe.Write(p)
}

func (in input) close() {
	if in.pipe != nil {
		_ = in.pipe.Close()
	}
}
