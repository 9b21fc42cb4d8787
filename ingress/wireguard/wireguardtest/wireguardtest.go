// Package wireguardtest runs userspace WireGuard in child processes of a test, as the daemon does
// when the kernel has no WireGuard.
package wireguardtest

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/muster/muster/ingress/wireguard"
)

// Port is the port on which the processes receive encrypted packets.
const Port = 7947

// serveEnv is the environment variable that makes the test binary serve WireGuard under the given
// name.
const serveEnv = "MUSTER_TEST_WIREGUARD"

// Main must be called from TestMain of each package that starts a [Process], because the child processes re-execute the
// test binary.
func Main(m *testing.M) {
	name := os.Getenv(serveEnv)
	if name == "" {
		os.Exit(m.Run())
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	if err := wireguard.Serve(ctx, name, Port, log); err != nil {
		log.Error("wireguard", "err", err)
		os.Exit(1)
	}
}

// Process is the userspace WireGuard of one network namespace. It stops when the test ends.
type Process struct {
	t     testing.TB
	netns string

	mu  sync.Mutex
	cmd *exec.Cmd // nil while not running
}

// New returns a process that has not been started.
func New(t testing.TB, netns string) *Process {
	t.Helper()
	p := &Process{t: t, netns: netns}
	t.Cleanup(func() { p.Serve(false) })
	return p
}

// Name returns the name that the link uses for the process.
func (p *Process) Name() string { return filepath.Base(p.netns) }

// Serve starts or stops the process. It is the callback for [wireguard.Config].
func (p *Process) Serve(needed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if needed == (p.cmd != nil) {
		return
	}
	if !needed {
		p.end(syscall.SIGTERM)
		return
	}
	self, err := os.Executable()
	if err != nil {
		p.t.Error(err)
		return
	}
	cmd := exec.Command("nsenter", "--net="+p.netns, self)
	cmd.Env = append(os.Environ(), serveEnv+"="+p.Name())
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		p.t.Error(err)
		return
	}
	p.cmd = cmd
}

// Kill kills the process with SIGKILL. The next Serve(true) restarts it.
func (p *Process) Kill() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.end(syscall.SIGKILL)
}

func (p *Process) end(s syscall.Signal) {
	var exit *exec.ExitError
	if err := errors.Join(p.cmd.Process.Signal(s), p.cmd.Wait()); err != nil && !errors.As(err, &exit) {
		p.t.Errorf("stop WireGuard in %s: %v", p.netns, err)
	}
	p.cmd = nil
}

// PID is the process id.
func (p *Process) PID() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cmd.Process.Pid
}
