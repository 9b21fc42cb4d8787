package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"github.com/containerd/fifo"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/host/crun"
	"github.com/muster/muster/worker/executor"
)

// hangUpGrace is the time between SIGHUP and SIGKILL.
const hangUpGrace = 2 * time.Second

// Config describes a command to start.
type Config struct {
	Ref
	// Executable is the first word of the command.
	Executable string
	// Dir is created for the command's pipes and removed with them.
	Dir string
	// A Detached command has no input or output and keeps running when the client disconnects.
	TTY, Stdin, Detached bool
	// Create creates the process without starting it. Delete frees it, and is also called if Create
	// fails.
	Create func(context.Context, Stdio) error
	Delete func(context.Context) error
}

// command is a process that was started for a session.
type command struct {
	Config
	input
	outlets []*outputPipe // stdout, and stderr if there is one
	pid     int           // runc makes it the leader of a session and a process group
	leader  *os.Process   // uses a pidfd, which detects PID reuse
	ended   atomic.Bool
}

// Start starts a command. ctx should not be canceled midway, because the shim would still start the command.
func Start(ctx context.Context, cfg Config) (executor.Process, error) {
	c := &command{Config: cfg}
	if err := c.start(ctx); err != nil {
		c.ended.Store(true)
		_ = c.Close(context.WithoutCancel(ctx))
		return nil, classify(err)
	}
	return c, nil
}

func (c *command) start(ctx context.Context) error {
	paths, err := makePipes(c.Config)
	if err != nil {
		return err
	}
	for _, path := range []string{paths.Stdout, paths.Stderr} {
		if path == "" || c.Detached {
			continue
		}
		o, err := openOutputPipe(path)
		if err != nil {
			return err
		}
		c.outlets = append(c.outlets, o)
	}
	if err := c.Create(ctx, paths); err != nil {
		return err
	}
	started, err := c.Tasks.Start(ctx, &tasks.StartRequest{ContainerID: c.Container, ExecID: c.Exec})
	if err != nil {
		return errgrpc.ToNative(err)
	}
	// Reject these PIDs. A signal to process group 0 would reach the daemon's own group, and a signal to group 1 would
	// reach every process.
	if c.pid = int(started.GetPid()); c.pid <= 1 {
		return fmt.Errorf("containerd reported the invalid pid %d", c.pid)
	}
	if c.leader, err = os.FindProcess(c.pid); err != nil || paths.Stdin == "" {
		return err
	}
	// The open blocks until the shim has opened the read end. Input would be lost if the pipe were written and closed
	// before the shim opened it.
	if c.pipe, err = fifo.OpenFifo(ctx, paths.Stdin, unix.O_WRONLY, 0); err != nil {
		return errors.Join(fmt.Errorf("open stdin: %w", err), c.Signal(ctx, unix.SIGKILL))
	}
	return nil
}

// classify recognizes the error for a binary that runc could not execute. runc reports this error only as text.
func classify(err error) error {
	_, rest, found := strings.Cut(crun.Reword(err.Error()), `exec: "`)
	if !found {
		return err
	}
	return &executor.NotExecuted{
		Reason:  `"` + strings.TrimSuffix(rest, ": unknown"),
		Missing: strings.Contains(rest, "file not found") || strings.Contains(rest, "no such file"),
	}
}

// Pid returns the command's PID on the node.
func (c *command) Pid() uint32 { return uint32(c.pid) }

// Program returns the first word of the command.
func (c *command) Program() string { return c.Executable }

// CloseStdin implements executor.Process.
func (c *command) CloseStdin(ctx context.Context) error {
	if c.TTY || c.pipe == nil { // with a TTY, the shim would close the whole terminal
		return nil
	}
	c.close()
	return c.SendEOF(ctx)
}

// Signal implements executor.Process. It signals the process group, as Ctrl-C does.
func (c *command) Signal(_ context.Context, sig syscall.Signal) error {
	if !c.isAlive() {
		return nil
	}
	if err := unix.Kill(-c.pid, sig); !errors.Is(err, unix.ESRCH) {
		return err
	}
	return nil
}

func (c *command) isAlive() bool { return c.leader.Signal(syscall.Signal(0)) == nil }

// Wait implements executor.Process.
func (c *command) Wait(ctx context.Context, out executor.Output) (int32, error) {
	var copying sync.WaitGroup
	emit := []func([]byte){out.Stdout, out.Stderr}
	for i, o := range c.outlets {
		copying.Go(func() { o.copyTo(emit[i]) })
	}
	code, err := c.exitStatus(ctx)
	if err != nil && c.Detached {
		return code, err
	}
	if err != nil {
		code, err = c.hangUp(context.WithoutCancel(ctx))
	}
	c.ended.Store(true)
	for _, o := range c.outlets {
		o.end()
	}
	copying.Wait()
	return code, err
}

// hangUp terminates the command and its descendants, except those that have left its session.
func (c *command) hangUp(ctx context.Context) (int32, error) {
	ctx, cancel := context.WithTimeout(ctx, hangUpGrace+stepTimeout)
	defer cancel()
	grace, stop := context.WithTimeout(ctx, hangUpGrace)
	defer stop()
	c.signalSession(grace, unix.SIGHUP)
	_, _ = c.exitStatus(grace)
	c.signalSession(ctx, unix.SIGKILL)
	return c.exitStatus(ctx)
}

// signalSession signals every process in the command's session. That includes the jobs of a shell, which
// have their own process groups.
func (c *command) signalSession(ctx context.Context, sig syscall.Signal) {
	groups := make(map[int]bool)
	pids, err := c.Pids(ctx)
	if err != nil && c.isAlive() { // without containerd, fall back to the leader's group
		groups[c.pid] = true
	}
	for _, pid := range pids {
		session, errSession := unix.Getsid(pid)
		group, errGroup := unix.Getpgid(pid)
		if cmp.Or(errSession, errGroup) == nil && session == c.pid {
			groups[group] = true
		}
	}
	for group := range groups {
		_ = unix.Kill(-group, sig)
	}
}

// Close implements executor.Process.
func (c *command) Close(ctx context.Context) error {
	if !c.ended.Load() {
		return nil // a detached command is freed together with its container
	}
	ctx, cancel := context.WithTimeout(ctx, freeTimeout)
	defer cancel()
	c.close()
	if c.leader != nil {
		_ = c.leader.Release()
	}
	for _, o := range c.outlets {
		go o.discard()
		defer o.file.Close()
	}
	return errors.Join(c.Delete(ctx), os.RemoveAll(c.Dir))
}

// freeTimeout limits how long freeing a command may take. It exceeds 10 s, because a shim waits for 10 s if other
// processes keep the command's pipes open.
const freeTimeout = 15 * time.Second
