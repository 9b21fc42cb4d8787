package engine

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/volume/freeze"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// killTimeout is how long a killed container may take to exit. It is exceeded only by a process that is stuck in the
// kernel.
const killTimeout = 30 * time.Second

// Kill sends a signal to a running container. If the signal is the container's stop signal or SIGKILL, the restart
// policy is suspended. After SIGKILL, Kill returns once the container has exited.
func (e *Engine) Kill(ctx context.Context, id string, sig syscall.Signal) error {
	c, err := e.restoredByID(ctx, id)
	if err != nil {
		return err
	}
	v, err := c.signal(ctx, sig, sig == syscall.SIGKILL || sig == c.stopSignal())
	switch {
	case err != nil:
		return err
	case v == nil:
		return errNotRunning(id)
	case sig == syscall.SIGKILL:
		return awaitKilled(ctx, v)
	}
	return nil
}

func errNotRunning(id string) error { return errtext.Preconditionf("container %s is not running", id) }

// stopSignal returns the spec's stop signal, or else the image's. The default is SIGTERM.
func (c *container) stopSignal() syscall.Signal {
	sig, _ := spec.Signal(cmp.Or(pod.Main(c.get().GetSpec().GetTask()).GetStopSignal(), c.image.Config.StopSignal))
	return cmp.Or(sig, syscall.SIGTERM) // sig is 0 if the stop signal is unset or invalid
}

// signal sends a signal, and returns the container's version from before the signal, so that the caller can wait for
// the next exit. It returns nil if the container is not active. A restarting container has no process, so it gets no
// signal. If the parameter "stop" is true, the restart policy is suspended, and a paused container is resumed to handle
// the signal.
func (c *container) signal(ctx context.Context, sig syscall.Signal, stop bool) (*version, error) {
	unlock, err := c.lock(ctx, c.busy)
	if err != nil {
		return nil, err
	}
	defer unlock()
	before, s := c.version.Load(), c.edit()
	if !isActive(s) {
		return nil, nil //nolint:nilnil // documented above
	}
	ctx = context.WithoutCancel(ctx)
	s.StoppedByUser = s.GetStoppedByUser() || stop && !c.e.isHostDown()
	if s.GetState() == restarting {
		if stop {
			c.cancelRestart(ctx, s)
		}
		return before, nil
	}
	if s.GetStoppedByUser() != before.state.GetStoppedByUser() {
		if s.GetSpec().GetRestart().GetCondition() != standalonepb.RestartPolicy_CONDITION_UNSPECIFIED {
			// Save the stop. Otherwise, after a daemon crash, the next daemon would restart the container.
			c.record(ctx, s)
		}
		c.publish(version{state: s})
	}
	if err := c.e.cfg.Runtime.Kill(ctx, c.id, sig); err != nil {
		return nil, fmt.Errorf("cannot kill container %s: %w", c.id, err)
	}
	c.emit(event.Kill, map[string]string{"signal": strconv.Itoa(int(sig))})
	if stop && s.GetState() == paused {
		c.warn(ctx, "unpause", c.setPaused(ctx, false))
	}
	return before, nil
}

func awaitKilled(ctx context.Context, v *version) error {
	ctx, cancel := context.WithTimeoutCause(ctx, killTimeout,
		fmt.Errorf("container %s was killed, but has not exited after %v: %w", v.state.GetId(), killTimeout, errdefs.ErrUnavailable))
	defer cancel()
	_, err := v.await(ctx, isExit)
	return err
}

// stop sends the stop signal, kills the container after its grace period, and waits for its exit. As in Docker, the
// stop continues if the client disconnects. unchanged is true if the container was not active.
func (c *container) stop(ctx context.Context, o *standalonepb.StopOptions) (unchanged bool, err error) {
	sig, timeout := c.stopSignal(), spec.StopGracePeriod(pod.Main(c.get().GetSpec().GetTask()))
	if o.GetSignal() != "" {
		if sig, err = spec.Signal(o.GetSignal()); err != nil {
			return false, err
		}
	}
	if o.GetTimeout() != nil {
		timeout = o.GetTimeout().AsDuration()
	}
	v, err := c.signal(ctx, sig, true)
	if v == nil {
		return true, err
	}
	stopped := make(chan error, 1)
	c.e.workers.start(ctx, func(ctx context.Context) { stopped <- c.awaitStopped(ctx, v, timeout) })
	select {
	case err = <-stopped:
		return false, err
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
}

// awaitStopped waits for the exit that follows v. It kills the container after the timeout. A negative timeout means no
// limit.
func (c *container) awaitStopped(ctx context.Context, v *version, timeout time.Duration) error {
	grace := ctx
	if timeout >= 0 {
		var cancel context.CancelFunc
		grace, cancel = freeze.WithTimeout(ctx, c.e.cfg.Runtime, c.id, timeout)
		defer cancel()
	}
	if _, err := v.await(grace, isExit); err != nil {
		if err := c.kill(ctx); err != nil {
			return err
		}
	}
	c.emit("stop", nil)
	return nil
}

// kill kills a container if it is active, and waits for its exit.
func (c *container) kill(ctx context.Context) error {
	v, err := c.signal(ctx, syscall.SIGKILL, true)
	if v != nil {
		return awaitKilled(ctx, v)
	}
	if errdefs.IsNotFound(err) { // it exited and was removed automatically
		return nil
	}
	return err
}

// restart stops a container if it is active, and starts it. It continues if the client disconnects, so that the
// container does not stay stopped.
func (c *container) restart(ctx context.Context, o *standalonepb.StopOptions) error {
	done := make(chan error, 1)
	c.e.workers.start(ctx, func(ctx context.Context) {
		c.restarts.Add(1)
		_, err := c.stop(ctx, o)
		c.restarts.Add(-1)
		if err == nil {
			_, err = c.start(ctx)
		}
		if err == nil {
			c.emit("restart", nil)
		}
		done <- err
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Pause freezes a running container.
func (e *Engine) Pause(ctx context.Context, id string) error {
	return e.change(ctx, id, func(ctx context.Context, c *container) error {
		switch s := c.get(); {
		case s.GetState() == paused:
			return errtext.Preconditionf("container %s is already paused", id)
		case s.GetState() == restarting:
			return errtext.Preconditionf("Container %s is restarting, wait until the container is running", id)
		case s.GetState() != running:
			return errNotRunning(id)
		}
		return c.setPaused(ctx, true)
	})
}

// Unpause thaws a paused container.
func (e *Engine) Unpause(ctx context.Context, id string) error {
	return e.change(ctx, id, func(ctx context.Context, c *container) error {
		if c.get().GetState() != paused {
			return errtext.Preconditionf("Container %s is not paused", id)
		}
		return c.setPaused(ctx, false)
	})
}

// setPaused freezes or thaws a container. The state is not saved, because the next daemon reads it from the runtime.
// The caller holds c.busy.
func (c *container) setPaused(ctx context.Context, pause bool) error {
	s, apply, action := c.edit(), c.e.cfg.Runtime.Thaw, event.Unpause
	if s.State = running; pause {
		s.State, apply, action = paused, c.e.cfg.Runtime.Freeze, event.Pause
	}
	if err := apply(ctx, c.id); err != nil {
		return fmt.Errorf("cannot %s container %s: %w", action, c.id, err)
	}
	c.publish(version{state: s})
	c.emit(action, nil)
	if c.stopChecks(); !pause {
		c.startChecks(ctx)
	}
	return nil
}

// Shutdown stops all containers because the host is shutting down. Their restart policies apply after the next boot.
func (e *Engine) Shutdown(ctx context.Context) {
	if await(ctx, e.restored) != nil {
		return
	}
	e.mu.Lock()
	e.hostDown = true
	e.mu.Unlock()
	var wg sync.WaitGroup
	for _, c := range e.all() {
		wg.Go(func() {
			_, err := c.stop(ctx, nil)
			c.warn(ctx, "stop", err)
		})
	}
	wg.Wait()
}

// Evict stops a container in the background, because one of its volumes is drained or has failed over.
func Evict(ctx context.Context, e *Engine, id string) {
	e.workers.start(ctx, func(ctx context.Context) {
		if c, err := e.restoredByID(ctx, id); err == nil {
			e.cfg.Log.InfoContext(ctx, "stopping a container because its volume is drained or has failed over", "container", id)
			_, err = c.stop(ctx, nil)
			c.warn(ctx, "stop", err)
		}
	})
}

func (e *Engine) isHostDown() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.hostDown
}
