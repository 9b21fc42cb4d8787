package restic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/host/thread"
	"github.com/muster/muster/internal/wait"
)

const (
	// niceness keeps compression from delaying the daemon's heartbeats.
	niceness = 10
	// minActivity is the number of bytes that a process must read or write to count as making progress. The wake-ups
	// of an idle Go program amount to less.
	minActivity = 64 << 10
)

// command is one invocation of restic.
type command struct {
	args []string
	// dir is the working directory.
	dir string
	// stdout reads the output, and may be nil. An error stops the process.
	stdout func(io.Reader) error
	// background lowers the CPU priority.
	background bool
	// streams is true if the output is the command's work. A slow reader of it is then not a stall.
	streams bool
	// started receives the PID, and may be nil.
	started func(pid int)
}

// run runs restic until it exits, reports an error or stalls.
func (r *repository) run(ctx context.Context, c command) error {
	binary, err := r.program.locate()
	if err != nil {
		return err
	}
	tmp, err := r.program.TempDir()
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	cache, stall := r.program.cacheDir(), r.program.stall
	if r.privateCache {
		cache = tmp
	}
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	cmd := exec.CommandContext(ctx, binary, slices.Concat([]string{
		"--json", "--repo=" + r.location, "--cache-dir=" + cache, "--cleanup-cache", "--stuck-request-timeout=" + (stall / 2).String(),
	}, r.options, c.args)...)
	cmd.Dir = c.dir
	cmd.Env = slices.Concat(inheritedEnv(), r.env, []string{"TMPDIR=" + tmp, "TZ=UTC", "RESTIC_PROGRESS_FPS=1"})
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: unix.SIGKILL, Setpgid: true}
	cmd.Cancel = func() error { return cmd.Process.Signal(unix.SIGTERM) } // restic then removes its lock
	cmd.WaitDelay = stall / 24
	p := &process{cmd: cmd, abort: abort, stall: stall}
	// The priority and Pdeathsig are tied to the thread that starts the process.
	return thread.Disposable(func() error { return p.run(ctx, c) })
}

// inheritedEnv returns the daemon's settings for proxies and certificate authorities.
func inheritedEnv() []string {
	return slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(strings.ToUpper(variable), "=")
		return !slices.Contains([]string{"HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "SSL_CERT_FILE", "SSL_CERT_DIR"}, name)
	})
}

// process supervises a restic process.
type process struct {
	cmd   *exec.Cmd
	abort context.CancelCauseFunc
	stall time.Duration
	// printed counts the bytes of output, which do not show progress.
	printed atomic.Int64
	// delivering is true while the reader of a stream handles a piece of it. delivered counts the pieces.
	delivering atomic.Bool
	delivered  atomic.Int64
}

// pacedReader records the activity of a stream's reader.
type pacedReader struct {
	io.Reader

	process *process
}

// Read implements io.Reader.
func (r pacedReader) Read(b []byte) (int, error) {
	r.process.delivering.Store(false)
	n, err := r.Reader.Read(b)
	r.process.delivered.Add(1)
	r.process.delivering.Store(err == nil)
	return n, err
}

// Write counts output.
func (p *process) Write(b []byte) (int, error) {
	p.printed.Add(int64(len(b)))
	return len(b), nil
}

func (p *process) run(ctx context.Context, c command) error {
	stdout, errOut := p.cmd.StdoutPipe()
	stderr, errErr := p.cmd.StderrPipe()
	if err := cmp.Or(errOut, errErr); err != nil {
		return err
	}
	if c.background {
		_ = unix.Setpriority(unix.PRIO_PROCESS, 0, niceness) // fails only if the priority is already lower
	}
	if err := p.cmd.Start(); err != nil {
		return fmt.Errorf("start restic: %w", err)
	}
	if c.started != nil {
		c.started(p.cmd.Process.Pid)
	}
	proc := fmt.Sprintf("/proc/%d/", p.cmd.Process.Pid)
	// The OOM killer must prefer a backup to the database. The write fails if the process has already exited.
	_ = os.WriteFile(proc+"oom_score_adj", []byte("1000"), 0)
	go p.watch(ctx, proc+"io")

	var report diagnostics
	var reading sync.WaitGroup
	reading.Go(func() {
		p.consume(stderr, func(r io.Reader) error { return report.read(r, p.stall/4) })
	})
	output := io.Reader(stdout)
	if c.streams {
		output = pacedReader{stdout, p}
	}
	truncated := p.consume(output, c.stdout)
	reading.Wait()
	err := p.cmd.Wait()
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, errStalled) && report.retried != "":
		return fmt.Errorf("%w: %s", cause, report.retried)
	case cause != nil:
		return cause
	case err != nil:
		return report.exitError(p.cmd.ProcessState)
	case truncated:
		return errors.New("the output of restic is incomplete")
	}
	return nil
}

// consume passes a pipe to read, and then drains it. An error aborts the process, unless the output merely ended
// early: the exit status explains that better.
func (p *process) consume(pipe io.Reader, read func(io.Reader) error) (truncated bool) {
	pipe = io.TeeReader(pipe, p)
	if read != nil {
		err := read(pipe)
		truncated = errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		if err != nil && !truncated {
			p.abort(err)
		}
	}
	_, _ = io.Copy(io.Discard, pipe)
	return truncated
}

var errStalled = errors.New("restic made no progress")

// watch aborts the process when its I/O stops. The kernel's counters cover every phase of every command, whereas
// restic reports progress only for file contents. Without those counters, only restic's own timeouts apply.
func (p *process) watch(ctx context.Context, counters string) {
	const samples = 8
	var last int64
	for idle := 0; idle < samples; idle++ {
		if !wait.Sleep(ctx, p.stall/samples) {
			return
		}
		var read, written int64
		content, _ := os.ReadFile(counters)
		if _, err := fmt.Sscanf(string(content), "rchar: %d\nwchar: %d", &read, &written); err != nil {
			return
		}
		isStreaming := p.delivered.Swap(0) > 0 || p.delivering.Load()
		if now := read + written - p.printed.Load(); now-last >= minActivity || isStreaming {
			last, idle = now, -1
		}
	}
	p.abort(fmt.Errorf("%w for %s", errStalled, p.stall))
}
