package engine

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/executor/containerd"
)

// Docker's restart delay doubles from firstDelay to maxDelay. It is reset once a container has run for at least
// stableAfter.
const (
	firstDelay  = 100 * time.Millisecond
	maxDelay    = time.Minute
	stableAfter = 10 * time.Second
)

// maxRetryDelay is the longest delay between attempts when a restart fails for a temporary reason.
const maxRetryDelay = 10 * time.Second

// monitor runs a container's health checks and handles its exit, in the background. The caller holds c.busy.
func (c *container) monitor(ctx context.Context) {
	c.startChecks(ctx)
	c.e.workers.start(ctx, func(ctx context.Context) {
		exit := c.awaitExit(ctx)
		unlock, err := c.lock(ctx, c.busy)
		if err != nil {
			return // the daemon is stopping; the next daemon will detect the container's exit
		}
		defer unlock()
		if delay, again := c.finish(context.WithoutCancel(ctx), exit); again {
			c.restartAfter(ctx, delay)
		}
	})
}

// watchOOM reports the containers that run out of memory, until ctx is done. Their main process may keep running.
func (e *Engine) watchOOM(ctx context.Context) {
	for ctx.Err() == nil {
		err := e.cfg.Runtime.WatchOOM(ctx, func(containerID string) {
			if c, err := e.byID(containerID); err == nil {
				e.workers.start(ctx, c.recordOOM)
			}
		})
		e.cfg.Log.DebugContext(ctx, "the stream of OOM events has ended", "err", err)
		wait.Sleep(ctx, time.Second)
	}
}

// recordOOM sets OomKilled for the current run, as Docker does.
func (c *container) recordOOM(ctx context.Context) {
	unlock, err := c.lock(ctx, c.busy)
	if err != nil {
		return
	}
	defer unlock()
	s := c.edit()
	if !hasProcess(s) {
		return
	}
	if !s.GetStatus().GetOomKilled() {
		s.Status.OomKilled = true
		c.record(ctx, s)
		c.publish(version{state: s})
	}
	c.emit("oom", nil)
}

// awaitExit waits for the exit of a container's process. The result is meaningless if ctx is done.
func (c *container) awaitExit(ctx context.Context) containerd.Exit {
	exit, err := c.e.cfg.Runtime.Wait(ctx, c.id)
	if err != nil {
		if !errdefs.IsNotFound(err) {
			c.warn(ctx, "wait for its exit", err)
		}
		exit.Code, exit.At = exitLost, time.Now()
	}
	return exit
}

// finish records an exit and frees the process. It reports whether the restart policy starts the container again, and
// after which delay. The caller holds c.busy.
func (c *container) finish(ctx context.Context, exit containerd.Exit) (delay time.Duration, again bool) {
	c.stopChecks()
	s := c.edit()
	status := s.GetStatus()
	unreported := exit.OOMKilled && !status.GetOomKilled() // containerd's event was lost, or is still on its way
	status.State, status.Pid, status.ExitCode, status.FinishedAt = pod.Exited, 0, exit.Code, timestamppb.New(exit.At)
	status.OomKilled = status.GetOomKilled() || exit.OOMKilled
	if h := status.GetHealth(); h != nil {
		h.State = clusterpb.HealthStatus_STATE_UNHEALTHY // as in Docker
	}
	ran := exit.At.Sub(status.GetStartedAt().AsTime())
	s.State, s.Network = exited, nil
	c.streak.Store(new(cmp.Or(c.streak.Load(), &streak{}).after(s, ran)))
	if again = shouldRestart(s) && !c.e.isHostDown(); again {
		if ran >= stableAfter {
			c.delay = 0
		}
		c.delay = wait.Double(c.delay, firstDelay, maxDelay)
		s.State = restarting
		s.RestartCount++
	}
	autoRemove := s.GetSpec().GetAutoRemove() && c.restarts.Load() == 0
	if autoRemove {
		s.State = removing // not saved, because the next daemon would remove the container anyway
	} else {
		// Save the exit status before deleting the shim, which has the only other copy of the status.
		c.record(ctx, s)
	}
	c.free(ctx)
	if !again {
		c.yieldStorage()
	}
	if unreported {
		c.emit("oom", nil)
	}
	c.e.emitVolumes(s, false)
	// Emit the event before publishing the new state. A stop request waits for that state before it emits its own
	// events, so those events follow the die event.
	c.emit(event.Die, map[string]string{event.ExitCode: strconv.Itoa(int(exit.Code)), "execDuration": strconv.Itoa(int(ran.Seconds()))})
	c.publish(version{state: s, exit: true})
	if autoRemove {
		c.autoRemove(ctx)
	}
	return c.delay, again
}

// yieldStorage lets waiting tasks take over the storage of a stopped container, unless a user is restarting it.
func (c *container) yieldStorage() {
	if c.restarts.Load() == 0 {
		c.e.cfg.Users.ContainerExited(c.id)
	}
}

// shouldRestart applies the restart policy to a container that has exited.
func shouldRestart(s *standalonepb.Container) bool {
	switch policy := s.GetSpec().GetRestart(); {
	case s.GetStoppedByUser():
		return false
	case policy.GetCondition() == standalonepb.RestartPolicy_CONDITION_ON_FAILURE:
		return s.GetStatus().GetExitCode() != 0 && (policy.GetMaxAttempts() == 0 || s.GetRestartCount() < policy.GetMaxAttempts())
	default:
		return policy.GetCondition() != standalonepb.RestartPolicy_CONDITION_UNSPECIFIED
	}
}

// restartAfter starts a container after a delay, unless stopRestart is called first. The caller holds c.busy.
func (c *container) restartAfter(ctx context.Context, delay time.Duration) {
	c.stopRestart = c.e.workers.start(ctx, func(ctx context.Context) {
		if wait.Sleep(ctx, delay) {
			c.restartByPolicy(ctx)
		}
	})
}

// retry repeats a restart that failed for a temporary reason. s is a copy of the state. The caller holds c.busy.
func (c *container) retry(ctx context.Context, s *standalonepb.Container, cause error) {
	s.Status.Err = cause.Error()
	c.record(ctx, s)
	c.publish(version{state: s})
	c.delay = wait.Double(c.delay, firstDelay, maxRetryDelay)
	c.restartAfter(ctx, c.delay)
}

// restartByPolicy starts a container that is still waiting for its restart.
func (c *container) restartByPolicy(ctx context.Context) {
	unlock, err := c.lock(ctx, c.files, c.busy)
	if err != nil {
		return
	}
	defer unlock()
	if s := c.edit(); s.GetState() == restarting {
		c.warn(ctx, "restart", c.launch(ctx, s))
	}
}

// cancelRestart ends the delay of a restarting container. s is a copy of its state. The caller holds c.busy.
func (c *container) cancelRestart(ctx context.Context, s *standalonepb.Container) {
	c.stopRestart()
	c.yieldStorage()
	s.State = exited
	c.record(ctx, s)
	c.publish(version{state: s, exit: true})
}
