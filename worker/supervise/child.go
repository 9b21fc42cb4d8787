package supervise

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/muster/muster/internal/host/cgroup"
	"github.com/muster/muster/internal/wait"
)

const (
	firstRestart = 100 * time.Millisecond
	lastRestart  = 10 * time.Second
	// backoffResetAfter is how long a child must have run for its restart backoff to be reset.
	backoffResetAfter = 10 * time.Second
	// replaceGrace is the stop grace period for a child that is being replaced.
	replaceGrace = 5 * time.Second
)

// Config of a Child.
type Config struct {
	// Name of the child, for logs and its pid file.
	Name string
	// Command is the absolute path of the binary and its arguments.
	Command []string
	// Env is added to the environment of the daemon.
	Env []string
	// Check, if set, is called before each start. While it fails, the start is retried with the restart backoff.
	Check func() error
	// Holds, if set, returns a file for each new process to keep open. The process does not use the file; it only holds
	// it so that the next daemon can retrieve it ([Child.Held]). The Child closes the daemon's descriptor for the file.
	Holds func() (*os.File, error)
	// RunDir contains the child's sockets. If the directory is emptied, the running child is unreachable and is
	// restarted. Leave the field unset for a child that keeps working without the directory.
	RunDir string
	// Sockets are the paths in RunDir on which the child listens once it is serving. If one of these sockets disappears
	// after the child has started serving, the child is also restarted.
	Sockets []string
	// Starting, if set, reports whether the child is still starting. Such a child is stopped with SIGKILL instead of
	// SIGTERM.
	Starting func(ctx context.Context) bool
	// FirstRestart is the initial restart backoff; 100 ms when 0.
	FirstRestart time.Duration
	// Succeed, if set, enables a graceful handover. A child with a different version or options keeps running alongside
	// its replacement until Succeed returns nil. Succeed must return nil only once the process with the given PID has
	// fully taken over. Until then the old child is tracked in NAME.before.pid.
	Succeed func(ctx context.Context, pid int) error
	// Drain, if set, is how long the old child may keep running after the handover and SIGTERM, to finish its work. It
	// is then tracked in NAME.draining.pid. The next handover ends it early.
	Drain time.Duration
	// StateDir contains NAME.pid, which identifies the child even if RunDir was emptied.
	StateDir string
	// LogFile receives the child's output. Once it exceeds LogSize bytes (10 MiB when 0), it is
	// rotated to LogFile.1, replacing the previous one.
	LogFile string
	LogSize int64
	Log     *slog.Logger
}

// Child is a process that is kept running.
type Child struct {
	cfg Config

	mu       sync.Mutex
	pid      int
	stopping bool
}

// New returns a child that has not yet been started or adopted.
func New(cfg Config) *Child {
	if cfg.LogSize == 0 {
		cfg.LogSize = 10 << 20
	}
	if cfg.FirstRestart == 0 {
		cfg.FirstRestart = firstRestart
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	cfg.Log = cfg.Log.With("child", cfg.Name)
	return &Child{cfg: cfg}
}

// Pid returns the process id of the child, 0 while it does not run.
func (c *Child) Pid() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pid
}

// Run adopts the running child or starts one, and restarts it whenever it exits, until ctx is done
// or Stop is called. The child keeps running when ctx is done.
func (c *Child) Run(ctx context.Context) error {
	if err := c.makeDirs(); err != nil {
		return err
	}
	rotating, stopRotating := context.WithCancel(ctx)
	var rotator sync.WaitGroup
	rotator.Go(func() { c.rotate(rotating) })
	defer rotator.Wait()
	defer stopRotating()

	pause := wait.Exact(c.cfg.FirstRestart, lastRestart).WithJitter(0.2)
	for {
		start := time.Now()
		err := c.runOnce(ctx)
		if ctx.Err() != nil || c.isStopping() {
			return nil
		}
		if time.Since(start) > backoffResetAfter {
			pause.Reset()
		}
		in := pause.Next()
		c.cfg.Log.WarnContext(ctx, "child exited, will restart it", "in", in, "err", err)
		if !wait.Sleep(ctx, in) {
			return nil
		}
	}
}

// runOnce runs the child until it exits or ctx is done. The error describes how it exited.
func (c *Child) runOnce(ctx context.Context) error {
	p, err := c.takeOver(ctx)
	if err != nil {
		return err
	}
	var cmd *exec.Cmd
	if p == nil {
		if cmd, err = c.start(); err != nil {
			return err
		}
		if p, err = open(cmd.Process.Pid); err != nil {
			// The process has already exited.
			return errors.Join(err, cmd.Wait())
		}
		c.cfg.Log.InfoContext(ctx, "started child", "pid", p.pid)
		if err := cgroup.Detach(ctx, c.cfg.Name, p.pid); err != nil && ctx.Err() == nil {
			c.cfg.Log.WarnContext(ctx, "the child stays in the daemon's systemd unit", "err", err)
		}
	}
	defer p.close()
	c.setPid(p.pid)
	stop := c.retire(ctx, p.pid)
	err = c.monitor(ctx, p)
	stop()
	if err != nil {
		if cmd != nil {
			_ = cmd.Process.Release()
		}
		return err
	}
	c.setPid(0)
	_ = os.Remove(c.pidFile())
	if cmd == nil {
		return errors.New("exit status unknown: the process was adopted")
	}
	if err := cmd.Wait(); err != nil {
		return err
	}
	return errors.New("exit status 0")
}

// takeOver adopts the running child, or returns nil if there is none. It also returns nil for a child that must be
// replaced, because the child has a different version or options or is unreachable. takeOver stops such a child, unless
// the child keeps running for a handover (see Config.Succeed).
func (c *Child) takeOver(ctx context.Context) (*process, error) {
	p, fingerprint, err := adopt(c.pidFile())
	if err != nil {
		return nil, nil //nolint:nilnil // no child is running
	}
	if fingerprint == c.fingerprint() && c.reachable() {
		c.cfg.Log.InfoContext(ctx, "adopted running child", "pid", p.pid)
		return p, nil
	}
	defer p.close()
	if c.cfg.Succeed != nil && fingerprint != c.fingerprint() && c.reachable() && c.recordPrevious() {
		c.cfg.Log.InfoContext(ctx, "the running child has a different version or options: keeping it until its replacement is ready", "pid", p.pid)
		return nil, nil //nolint:nilnil // no up-to-date child is running
	}
	c.cfg.Log.InfoContext(ctx, "the running child has a different version or options, or lost its run directory: restarting it",
		"pid", p.pid)
	return nil, c.end(ctx, p, replaceGrace)
}

// fingerprint returns a fingerprint of the child's current binary, arguments and environment.
func (c *Child) fingerprint() string {
	h := sha256.New()
	for _, s := range slices.Concat(c.cfg.Command, c.cfg.Env) {
		fmt.Fprintf(h, "%q ", s)
	}
	if info, err := os.Stat(c.cfg.Command[0]); err == nil {
		fmt.Fprint(h, info.Size(), info.ModTime().UnixNano())
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}

// start starts a new process in its own session, so that signals for the daemon's terminal or
// process group do not reach it.
func (c *Child) start() (*exec.Cmd, error) {
	if err := c.makeDirs(); err != nil {
		return nil, err
	}
	if c.cfg.Check != nil {
		if err := c.cfg.Check(); err != nil {
			return nil, err
		}
	}
	out, err := os.OpenFile(c.cfg.LogFile, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o640)
	if err != nil {
		return nil, fmt.Errorf("open log of child: %w", err)
	}
	defer func() { _ = out.Close() }()
	cmd := exec.Command(c.cfg.Command[0], c.cfg.Command[1:]...) //nolint:noctx // the child outlives the daemon
	cmd.Env = append(os.Environ(), c.cfg.Env...)
	cmd.Dir = "/"
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if c.cfg.Holds != nil {
		inherited, err := c.cfg.Holds()
		if err != nil {
			return nil, fmt.Errorf("open the file to pass to the child: %w", err)
		}
		defer func() { _ = inherited.Close() }()
		cmd.ExtraFiles = []*os.File{inherited}
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start child: %w", err)
	}
	if err := errors.Join(writePidFile(c.pidFile(), cmd.Process.Pid, c.fingerprint()), c.writeMarker("")); err != nil {
		// Kill the process, because it could not be found again without these files.
		_ = cmd.Process.Kill()
		return nil, errors.Join(err, cmd.Wait())
	}
	return cmd, nil
}

// Stop stops the child, even if an earlier daemon started it. It sends SIGTERM, then SIGKILL after
// grace, and returns once the child has exited.
func (c *Child) Stop(ctx context.Context, grace time.Duration) error {
	c.mu.Lock()
	c.stopping = true
	c.mu.Unlock()
	before := errors.Join(c.stopRecorded(ctx, c.previousPidFile(), grace), c.stopRecorded(ctx, c.drainingPidFile(), grace))
	p, _, err := adopt(c.pidFile())
	if err != nil {
		return before // no child is running
	}
	defer p.close()
	return errors.Join(before, c.end(ctx, p, grace))
}

// end stops the child recorded in the PID file.
func (c *Child) end(ctx context.Context, p *process, grace time.Duration) error {
	if err := c.kill(ctx, p, grace); err != nil {
		return err
	}
	return c.gone()
}

// kill stops a process with SIGTERM, then SIGKILL after grace.
func (c *Child) kill(ctx context.Context, p *process, grace time.Duration) error {
	sig := syscall.SIGTERM
	if c.cfg.Starting != nil && c.cfg.Starting(ctx) {
		sig = syscall.SIGKILL
	}
	if err := p.signal(sig); err != nil {
		return fmt.Errorf("stop %s: %w", c.cfg.Name, err)
	}
	graceCtx, cancel := context.WithTimeout(ctx, grace)
	defer cancel()
	if p.wait(graceCtx) == nil {
		return nil
	}
	c.cfg.Log.WarnContext(ctx, "child did not stop in time, killing it", "grace", grace)
	if err := p.signal(syscall.SIGKILL); err != nil {
		return fmt.Errorf("kill %s: %w", c.cfg.Name, err)
	}
	if err := p.wait(ctx); err != nil {
		return fmt.Errorf("wait for %s to exit: %w", c.cfg.Name, err)
	}
	return nil
}

func (c *Child) gone() error {
	if c.cfg.RunDir != "" {
		_ = os.Remove(c.markerFile())
	}
	if err := os.Remove(c.pidFile()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove pid file: %w", err)
	}
	return nil
}

func (c *Child) pidFile() string { return filepath.Join(c.cfg.StateDir, c.cfg.Name+".pid") }

func (c *Child) setPid(pid int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pid = pid
}

func (c *Child) isStopping() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stopping
}
