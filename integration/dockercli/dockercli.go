// Package dockercli runs the docker command, and other clients that honor DOCKER_HOST,
// against a socket that serves the Engine API.
package dockercli

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/muster/muster/integration/needs"
)

// timeout limits one run, because docker waits forever for a service that does not converge.
const timeout = 5 * time.Minute

// Client is the environment that a client runs in. It has none of the user's
// logins, contexts or proxies.
type Client struct {
	// Dir is the home and working directory, and where logins are kept.
	Dir string
	// Env is the whole environment.
	Env []string
}

// Program returns the path of the docker command that "make setup-tests" installs.
func Program(t testing.TB) string {
	t.Helper()
	return needs.Cached(t, "docker28/bin/docker")
}

// New returns a client of the unix socket at the path. The PATH of its scripts starts with the directory of [Program].
func New(t testing.TB, socket string) Client {
	t.Helper()
	return WithPath(t, socket, filepath.Dir(Program(t)))
}

// WithPath is like New for a test that brings its own clients. It puts dirs first in the PATH of the client's scripts.
func WithPath(t testing.TB, socket string, dirs ...string) Client {
	t.Helper()
	dir := t.TempDir()
	path := strings.Join(slices.Concat(dirs, []string{os.Getenv("PATH")}), ":")
	return Client{Dir: dir, Env: []string{
		"PATH=" + path, "HOME=" + dir, "DOCKER_CONFIG=" + dir, "LC_ALL=C.UTF-8", "DOCKER_HOST=unix://" + socket,
	}}
}

// With returns a copy with more variables, each KEY=VALUE.
func (c Client) With(env ...string) Client {
	c.Env = slices.Concat(c.Env, env)
	return c
}

// Command prepares a command. When ctx is done, the process is killed along with its children.
func (c Client) Command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Env = c.Dir, slices.Clone(c.Env)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 10 * time.Second // for the output of children that outlive it
	return cmd
}

// Run runs a program and returns its standard output. It fails the test unless the
// program succeeds.
func (c Client) Run(t testing.TB, program string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	var stderr strings.Builder
	cmd := c.Command(ctx, program, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s%s", program, strings.Join(args, " "), err, out, &stderr)
	}
	return string(out)
}

// Must is like Run, with docker as the program.
func (c Client) Must(t testing.TB, args ...string) string {
	t.Helper()
	return c.Run(t, Program(t), args...)
}
