package builder

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os/exec"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/buildconfig"
)

const (
	// startTimeout limits the builder's startup. It is long, because containerd may still be starting too.
	startTimeout = 30 * time.Second
	// stopTimeout limits the time in which the builder cancels its builds and trims its cache.
	stopTimeout = 20 * time.Second
)

// process is one run of muster-builder.
type process struct {
	cmd      *exec.Cmd
	stdin    io.Closer
	stopping atomic.Bool
	exited   chan struct{}
	// err is the exit status and the last line of the log. It is valid once exited is closed.
	err error
}

// start runs the binary and waits until it accepts connections.
func start(ctx context.Context, binary string, cfg buildconfig.Config, log *slog.Logger) (*process, error) {
	cmd := exec.Command(binary)                           //nolint:noctx // the process outlives the call that starts it
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C must reach only the daemon
	stdin, errIn := cmd.StdinPipe()
	stdout, errOut := cmd.StdoutPipe()
	stderr, errErr := cmd.StderrPipe()
	if err := errors.Join(errIn, errOut, errErr, cmd.Start()); err != nil {
		return nil, fmt.Errorf("start the builder: %w", err)
	}
	p := &process{cmd: cmd, stdin: stdin, exited: make(chan struct{})}
	go p.wait(stderr, log)

	// Continue if this client cancels, because other clients may be waiting for the same process.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), startTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, p.kill)()
	_ = json.NewEncoder(stdin).Encode(cfg) // fails only if the process has exited
	if line, _ := bufio.NewReader(stdout).ReadString('\n'); line != buildconfig.Ready {
		p.stop()
		return nil, errdefs.ErrInternal.WithMessage(fmt.Sprintf("the builder did not start: %v", p.err))
	}
	return p, nil
}

// wait copies the builder's log until the process exits.
func (p *process) wait(stderr io.Reader, log *slog.Logger) {
	defer close(p.exited)
	var last string
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		last = lines.Text()
		log.Warn("the builder reported a problem", "message", last)
	}
	_, _ = io.Copy(io.Discard, stderr) // drain the rest, in case the scanner stopped at an overlong line
	if p.err = p.cmd.Wait(); p.err != nil && last != "" {
		p.err = fmt.Errorf("%s (%w)", last, p.err)
	}
}

// running reports whether p is a process that has not exited. p may be nil.
func (p *process) running() bool {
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

// stop requests an exit and waits for it.
func (p *process) stop() {
	p.stopping.Store(true)
	_ = p.stdin.Close()
	defer time.AfterFunc(stopTimeout, p.kill).Stop()
	<-p.exited
}

func (p *process) kill() { _ = p.cmd.Process.Kill() } // fails only if the process has exited
