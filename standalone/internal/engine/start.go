package engine

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"syscall"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/executor"
)

// Docker's exit codes. exitFailed means that the container failed to start for a reason other than its command.
// exitLost means that the status of the process was lost, as in a reboot.
const (
	exitFailed = 128
	exitLost   = 255
)

// start starts a container at a user's request. unchanged is true if it is already running or about to restart.
func (c *container) start(ctx context.Context) (unchanged bool, err error) {
	if s := c.get(); isActive(s) && s.GetState() != paused {
		return true, nil // return before locking, so that Engine.Hold cannot delay the response
	}
	unlock, err := c.lock(ctx, c.files, c.busy)
	if err != nil {
		return false, err
	}
	defer unlock()
	s := c.edit()
	switch {
	case s.GetState() == paused:
		return false, errtext.Preconditionf("cannot start a paused container, try unpause instead")
	case s.GetState() == removing:
		return false, errtext.Preconditionf("container is marked for removal and cannot be started")
	case isActive(s):
		return true, nil
	case c.damage != nil:
		return false, c.save(s)
	}
	s.RestartCount, c.delay = 0, 0
	return false, c.launch(ctx, s)
}

// launch runs a container that has no process. s is a copy of its state. The caller holds c.files and c.busy.
func (c *container) launch(ctx context.Context, s *standalonepb.Container) error {
	if c.e.isHostDown() {
		return fmt.Errorf("the host is shutting down: %w", errdefs.ErrUnavailable)
	}
	err := c.e.cfg.Users.AdmitContainer(ctx, Task(s), s.GetState() == restarting)
	ctx = context.WithoutCancel(ctx) // a client that disconnects must not leave a partially started container
	if err == nil {
		err = c.startProcess(ctx, s)
	}
	if err != nil {
		transient := errdefs.IsUnavailable(err)
		code, err := classify(err)
		c.free(ctx)
		c.e.cfg.Users.ContainerExited(c.id)
		s = c.edit()
		wasRestarting := s.GetState() == restarting
		if wasRestarting && transient { // for example, a cluster network is unavailable without a quorum
			c.retry(ctx, s, err)
			return err
		}
		if s.Status.ExitCode, s.Status.Err = code, withoutKind(err); wasRestarting {
			s.State = exited
		}
		c.record(ctx, s)
		c.publish(version{state: s, exit: wasRestarting, failed: true})
		if s.GetSpec().GetAutoRemove() {
			c.warn(ctx, "remove", c.destroy(ctx, true))
		}
		return err
	}
	c.publish(version{state: s})
	c.e.emitVolumes(s, true)
	c.emit("start", nil)
	c.monitor(ctx)
	return nil
}

// startProcess creates a container's network namespace and process, and updates s. The record is saved before the
// process executes its first instruction, so the next daemon never finds a running process whose sandbox is not
// recorded.
func (c *container) startProcess(ctx context.Context, s *standalonepb.Container) error {
	cfg := c.e.cfg
	if err := c.demand(ctx); err != nil {
		return err
	}
	if err := c.attach(ctx, s); err != nil {
		return fmt.Errorf("failed to set up container networking: %w", err)
	}
	d, err := c.describeRun(s)
	if err == nil {
		err = c.e.joinPeers(s.GetSpec(), &d)
	}
	if err != nil {
		return err
	}
	s.State, s.StoppedByUser, s.FailingStreak = running, false, 0
	s.Status = &clusterpb.ContainerStatus{
		Id: c.id, State: pod.Running, StartedAt: timestamppb.Now(), FinishedAt: s.GetStatus().GetFinishedAt(), Health: c.initialHealth(s),
	}
	saved := make(chan error, 1)
	go func() { saved <- c.save(s) }()
	pid, err := cfg.Runtime.Load(ctx, d)
	if err := cmp.Or(err, <-saved); err != nil {
		return err
	}
	s.Status.Pid = pid
	_, err = cfg.Runtime.Run(ctx, c.id)
	return err
}

// classify returns the exit code for a failed start. It matches words in the error message. Docker's CLI matches the
// same words to choose its own exit status.
func classify(err error) (int32, error) {
	has := func(words string) bool { return strings.Contains(strings.ToLower(err.Error()), words) }
	explain := func(more string) error { return errtext.Invalidf("%s%s", withoutKind(err), more) }
	switch {
	case has(syscall.EACCES.Error()):
		return executor.ExitNotExecutable, explain("")
	case has(syscall.EISDIR.Error()): // older clients do not recognize EISDIR, so add the text of EACCES
		return executor.ExitNotExecutable, explain(": " + syscall.EACCES.Error())
	case has(syscall.ENOTDIR.Error()):
		return executor.ExitNotFound, explain(": a directory cannot be mounted on a file, nor a file on a directory")
	case has("executable file not found"), has(syscall.ENOENT.Error()):
		return executor.ExitNotFound, explain("")
	}
	return exitFailed, err
}

func withoutKind(err error) string {
	return strings.TrimSuffix(err.Error(), ": "+errdefs.Resolve(err).Error())
}

// demand keeps the logger and the resolver running until the container's resources are freed.
func (c *container) demand(ctx context.Context) error {
	release, err := c.e.cfg.Demand(ctx)
	if err == nil {
		c.release = func() { c.release = func() {}; release() }
	}
	return err
}

// free releases the resources that only a running container has. After a failure, the next start or removal frees the
// rest.
func (c *container) free(ctx context.Context) {
	detached := make(chan error, 1)
	go func() {
		if c.get().GetSpec().GetNetworkMode() != ownNetwork {
			detached <- nil
			return
		}
		detached <- c.e.cfg.Networks.Detach(ctx, c.id)
	}()
	c.warn(ctx, "delete its process", c.e.cfg.Runtime.Reap(ctx, c.id))
	c.warn(ctx, "detach it from its networks", <-detached)
	c.release()
}
