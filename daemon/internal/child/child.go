// Package child runs helper programs that must not outlive the daemon. Such a program exits when its standard input
// ends, which also happens if the daemon is killed. For programs that outlive the daemon, see worker/supervise.
package child

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"
)

// Process is one run of a program.
type Process struct {
	cmd     *exec.Cmd
	stdin   io.WriteCloser
	stopped atomic.Bool
	exited  chan struct{}
	err     error // valid once exited is closed
}

// Start starts cmd, and logs each line of its standard error as a warning.
func Start(cmd *exec.Cmd, log *slog.Logger) (*Process, error) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C must reach only the daemon
	stdin, errIn := cmd.StdinPipe()
	stderr, errErr := cmd.StderrPipe()
	if err := errors.Join(errIn, errErr); err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &Process{cmd: cmd, stdin: stdin, exited: make(chan struct{})}
	go p.monitor(stderr, log.With("program", filepath.Base(cmd.Path)))
	return p, nil
}

// monitor copies the program's log until the process exits.
func (p *Process) monitor(stderr io.Reader, log *slog.Logger) {
	defer close(p.exited)
	var last string
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		last = lines.Text()
		log.Warn("a helper program reported a problem", "message", last)
	}
	_, _ = io.Copy(io.Discard, stderr) // drain the rest, in case the scanner stopped at an overlong line
	p.err = p.cmd.Wait()
	if p.err != nil && last != "" {
		p.err = fmt.Errorf("%s (%w)", last, p.err)
	}
}

// Stdin returns the program's standard input.
func (p *Process) Stdin() io.Writer { return p.stdin }

// Wait waits for the exit. After a failure, it returns the exit status and the last line of the log.
func (p *Process) Wait() error {
	<-p.exited
	return p.err
}

// Running reports whether the process has not exited yet. p may be nil.
func (p *Process) Running() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// Stop ends the program's input and waits for the exit. It kills the process after the grace period.
func (p *Process) Stop(grace time.Duration) {
	p.stopped.Store(true)
	_ = p.stdin.Close() // fails only if it is already closed
	defer time.AfterFunc(grace, p.Kill).Stop()
	<-p.exited
}

// Stopped reports whether Stop has been called.
func (p *Process) Stopped() bool { return p.stopped.Load() }

// Kill kills the process without waiting.
func (p *Process) Kill() { _ = p.cmd.Process.Kill() } // fails only if the process has exited
