// Package delegate runs the helper programs that implement muster's commands for standalone containers, builds and
// Compose, and "muster kube check". See DESIGN.md.
package delegate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client/endpoint"
)

// Program is the file name of a helper program.
type Program string

// The helper programs, from cmd/helpers.
const (
	Container Program = "muster-container"
	Compose   Program = "muster-compose"
	Kube      Program = "muster-kube"
)

// hostVar passes the socket of the Engine API to a helper.
const hostVar = "MUSTER_ENGINE_HOST"

// find returns the path of the program. It uses the same search path as the daemon uses for containerd.
func (p Program) find() (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("locate the muster binary: %w", err)
	}
	if target, err := filepath.EvalSymlinks(self); err == nil { // only Linux returns a path with symlinks resolved
		self = target
	}
	exeDir := filepath.Dir(self)
	lib := filepath.Join(exeDir, "..", "lib", "muster")
	for _, candidate := range []string{filepath.Join(exeDir, string(p)), filepath.Join(lib, string(p)), string(p)} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path, nil
		}
	}
	return "", errdefs.ErrNotFound.WithMessage(fmt.Sprintf(
		`this command needs the helper program %s, which is not in %s, %s or PATH: install muster's package, or run "make build"`, p, exeDir, lib))
}

// Streams are the standard streams of a helper. A nil stream is the null device.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
}

// Run runs the program against the daemon that env selects, and waits for it. A program that fails prints the
// reason itself, so the returned error carries only the exit status.
func (p Program) Run(ctx context.Context, env *command.Env, streams Streams, args ...string) error {
	path, err := p.find()
	if err != nil {
		return err
	}
	host := daemonHost(ctx, env)
	if host == "" {
		gateway, err := serveGateway(ctx, env)
		if err != nil {
			return err
		}
		defer gateway.close()
		host = gateway.host
	}
	// A signal cancels ctx, but the helper handles signals itself.
	cmd := exec.CommandContext(context.WithoutCancel(ctx), path, args...)
	cmd.Env, cmd.Dir = environ(env, host), env.Dir
	cmd.Stdin, cmd.Stdout, cmd.Stderr = streams.In, streams.Out, streams.Err
	err = runWithSignals(ctx, env, cmd)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return command.Exit(exitStatus(exit))
	}
	return err
}

// handOver is like Run with the streams of env, for a command that has nothing left to do. If possible, the helper
// replaces this process. That is faster, and the helper then receives signals directly.
func (p Program) handOver(ctx context.Context, env *command.Env, args ...string) error {
	out := env.Out
	if wrapped, ok := out.(*command.Output); ok {
		out = wrapped.Writer // the helper needs the terminal itself, not a pipe
	}
	if path, err := p.find(); err == nil && env.Notify != nil {
		if host := daemonHost(ctx, env); host != "" {
			if err := replaceProcess(path, args, environ(env, host)); !errors.Is(err, errors.ErrUnsupported) {
				return fmt.Errorf("run %s: %w", path, err)
			}
		}
	}
	return p.Run(ctx, env, Streams{env.In, out, env.Err}, args...)
}

func environ(env *command.Env, host string) []string {
	others := slices.DeleteFunc(slices.Clone(env.Environ), func(entry string) bool { return strings.HasPrefix(entry, hostVar+"=") })
	return append(others, hostVar+"="+host)
}

// daemonHost returns the Engine API address of the selected daemon, or "" if the daemon is remote or this
// user cannot connect to the socket.
func daemonHost(ctx context.Context, env *command.Env) string {
	selected, err := env.Selected()
	if err != nil || env.Dial != nil || selected.Hosts[0].Scheme != endpoint.Unix {
		return ""
	}
	// Use docker.sock only if the selected socket is named muster.sock. If the socket has another name, the docker.sock
	// in its directory may belong to Docker.
	dir, name := filepath.Split(selected.Hosts[0].Addr)
	if name != filepath.Base(endpoint.DefaultSocket) {
		return ""
	}
	socket := filepath.Join(dir, "docker.sock")
	// docker.sock stays open while the daemon is stopped, so also dial muster.sock to check that the daemon is running.
	for _, path := range []string{selected.Hosts[0].Addr, socket} {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
		if err != nil {
			return ""
		}
		_ = conn.Close()
	}
	return "unix://" + socket
}

// runWithSignals runs cmd and relays this process's signals to it. If env cannot receive signals (Notify is nil),
// canceling ctx interrupts cmd instead.
func runWithSignals(ctx context.Context, env *command.Env, cmd *exec.Cmd) error {
	signals := make(chan os.Signal, len(relayedSignals))
	if env.Notify != nil {
		defer env.Notify(signals, relayedSignals...)()
	}
	separateGroup(cmd)
	if err := cmd.Start(); err != nil {
		return err
	}
	if env.Notify == nil {
		defer context.AfterFunc(ctx, func() { _ = cmd.Process.Signal(os.Interrupt) })()
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	for {
		select {
		case err := <-exited:
			return err
		case s := <-signals:
			if !sentByTerminal(s) {
				_ = cmd.Process.Signal(s) // fails only if the helper has exited
			}
		}
	}
}
