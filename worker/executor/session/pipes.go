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

// Stdio are the paths of a process's streams, as a shim wants them; "" is none.
type Stdio struct{ Stdin, Stdout, Stderr string }

// makePipes makes the named pipes of a command.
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
		return Stdio{}, fmt.Errorf("make pipes: %w", err)
	}
	return paths, nil
}

// lingering is how long, in all, more output is waited for once a process has ended:
// what it left in the background may keep its pipes open for ever.
const lingering = 2 * time.Second

// maxLate bounds the bytes that are read by then. It is more than the pipes can have held.
const maxLate = 2 << 20

// outlet is the reading end of a pipe that a process prints to.
type outlet struct {
	file  *os.File
	ended atomic.Bool
}

func openOutlet(path string) (*outlet, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	return &outlet{file: f}, err
}

// copyTo passes on what arrives. The time that emit takes does not count as lingering, so
// a slow client loses nothing.
func (o *outlet) copyTo(emit func([]byte)) {
	buf := make([]byte, 32<<10)
	for left, late := lingering, 0; late < maxLate; {
		ended, began := o.ended.Load(), time.Now()
		if ended {
			_ = o.file.SetReadDeadline(began.Add(left))
		}
		n, err := o.file.Read(buf)
		if err != nil {
			return
		}
		if ended {
			left, late = left-time.Since(began), late+n
		}
		emit(buf[:n])
	}
}

// end tells that the process has ended.
func (o *outlet) end() {
	o.ended.Store(true)
	_ = o.file.SetReadDeadline(time.Now().Add(lingering))
}

// discard empties the pipe until it is closed, so that the shim does not block on it.
func (o *outlet) discard() {
	_ = o.file.SetReadDeadline(time.Time{})
	_, _ = io.Copy(io.Discard, o.file)
}

// input is the writing end of a process's input. The zero value is that of one without.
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
