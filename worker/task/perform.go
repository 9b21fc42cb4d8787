package task

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/worker/executor"
)

const (
	// runtimeTimeout is how long a runtime that does not answer, such as a
	// containerd that restarts, is waited for before a task fails for it.
	runtimeTimeout = 60 * time.Second
	// forever is the wait for a runtime where a running task is at stake.
	forever = 365 * 24 * time.Hour
	// progressPeriod limits how often progress is told to managers.
	progressPeriod = time.Second
)

// while returns a context that also ends once the channel is closed.
func while(ctx context.Context, c <-chan struct{}) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		select {
		case <-c:
			cancel()
		case <-done:
		}
	}()
	return ctx, func() { close(done); <-finished; cancel() }
}

// persist calls f again while the runtime is unavailable.
func persist(ctx context.Context, timeout time.Duration, f func(ctx context.Context) error) error {
	b := backoff.NewExponentialBackOff()
	b.InitialInterval, b.MaxInterval, b.Multiplier = 100*time.Millisecond, 5*time.Second, 2
	deadline := time.Now().Add(timeout)
	for {
		err := f(ctx)
		d := b.NextBackOff()
		if err == nil || !errdefs.IsUnavailable(err) || time.Now().Add(d).After(deadline) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(d):
		}
	}
}

// prepare makes all containers, as long as the task is wanted.
func (c *Controller) prepare(ctx context.Context, t *clusterpb.Task) error {
	ctx, cancel := while(ctx, c.unwanted)
	defer cancel()
	if len(t.GetAttachments()) > 0 {
		if err := c.cfg.Mesh.Up(ctx, c.id); err != nil {
			return err
		}
	}
	for i := range c.processes {
		err := persist(ctx, runtimeTimeout, func(ctx context.Context) error {
			// Another try may know of other nodes with the image.
			return c.cfg.Executor.Prepare(ctx, executor.Request{Task: pod.Narrow(t, i), Sources: c.imageSources()}, c.progress)
		})
		if err != nil {
			return blame(t.GetSpec(), i, err)
		}
	}
	c.prepared = true
	return nil
}

func (c *Controller) imageSources() []*dispatchpb.ImageSource {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sources
}

// progress reports a line about the preparation, not more than once a period.
func (c *Controller) progress(message string) {
	c.mu.Lock()
	tell := time.Since(c.lastNews) >= progressPeriod && c.status.GetState() == lifecycle.Preparing
	if tell {
		c.lastNews = time.Now()
	}
	c.mu.Unlock()
	if tell {
		c.report(lifecycle.Preparing, func(s *clusterpb.TaskStatus) { s.Message = message })
	}
}

// startFirstContainer waits until the node admits the task, and starts its first container.
func startFirstContainer(ctx context.Context, c *Controller, t *clusterpb.Task) (edit func(*clusterpb.TaskStatus), err error) {
	if c.cfg.Admit != nil {
		wanted, cancel := while(ctx, c.unwanted)
		defer cancel()
		err := c.cfg.Admit(wanted, t, func(reason string) {
			c.report(lifecycle.Ready, func(s *clusterpb.TaskStatus) { s.Message, s.Err = reason, reason })
		})
		if err != nil {
			return nil, err
		}
	}
	return c.start(ctx, t, pod.StartOrder(t.GetSpec())[0])
}

// start runs the process of container i, as long as the task is wanted, and returns
// what to report beside the state.
func (c *Controller) start(ctx context.Context, t *clusterpb.Task, i int) (edit func(*clusterpb.TaskStatus), err error) {
	if !c.prepared {
		// It was prepared before the daemon restarted; a restart of the machine may
		// have undone that.
		if err := c.prepare(ctx, t); err != nil {
			return nil, err
		}
	}
	ports, err := c.hostPorts(t)
	if err != nil {
		return nil, err
	}
	wanted, cancel := while(ctx, c.unwanted)
	defer cancel()
	if len(t.GetAttachments()) > 0 {
		c.cfg.Mesh.Known(wanted, c.id) // many a program ends when its first look-up fails
	}
	var started *clusterpb.ContainerStatus
	err = persist(wanted, runtimeTimeout, func(ctx context.Context) (err error) {
		started, err = c.cfg.Executor.Start(ctx, pod.Narrow(t, i))
		return err
	})
	if err != nil {
		return nil, unstarted{blame(t.GetSpec(), i, fmt.Errorf("start: %w", err))}
	}
	return func(s *clusterpb.TaskStatus) {
		own := statusOf(s, i)
		own.Id, own.Pid, own.State, own.StartedAt = started.GetId(), started.GetPid(), pod.Starting, timestamppb.Now()
		if pod.At(t.GetSpec(), i).GetRole() == pod.Init {
			own.State = pod.Running // it has no check to pass
		}
		s.HostPorts = ports
		summarize(t.GetSpec(), s)
	}, nil
}

// hostPorts returns the ports of the node for the task, as chosen before.
func (c *Controller) hostPorts(t *clusterpb.Task) ([]*clusterpb.Port, error) {
	c.mu.Lock()
	ports := c.status.GetHostPorts()
	c.mu.Unlock()
	if len(ports) > 0 || !slices.ContainsFunc(t.GetPorts(), port.HasHostMode) {
		return ports, nil
	}
	return c.cfg.HostPorts(t)
}

// finish reports the end of a task whose process is gone, and frees what it
// holds. The end is on disk before anything is freed: afterwards nobody could
// tell how it ended.
func (c *Controller) finish(ctx context.Context, t *clusterpb.Task, next clusterpb.TaskState) {
	if c.released {
		return
	}
	if !lifecycle.Ended(c.observed()) {
		thawToStop(ctx, c)
		c.end(ctx, t, next)
	}
	if ctx.Err() != nil {
		return
	}
	c.free(ctx, "release", c.cfg.Executor.Release)
	c.mu.Lock()
	c.released = true
	c.mu.Unlock()
	c.cfg.Changed()
}

// end stops the containers that still run, the last one started first, and reports a
// final state with its reason.
func (c *Controller) end(ctx context.Context, t *clusterpb.Task, next clusterpb.TaskState) {
	if c.observed() >= lifecycle.Starting {
		for _, i := range slices.Backward(pod.StartOrder(t.GetSpec())) {
			if c.stopContainer(ctx, t, i); ctx.Err() != nil {
				return
			}
		}
	}
	c.report(next, func(s *clusterpb.TaskStatus) {
		s.Unready, s.Paused = false, false
		if c.cause != nil && next != lifecycle.Shutdown {
			s.Err, s.Failure = c.cause.Error(), failureOf(c.cause)
		}
	})
}

// free releases or removes every container. The main one goes last, and with it what
// all of them share.
func (c *Controller) free(ctx context.Context, what string, f func(ctx context.Context, id string) error) {
	for _, p := range slices.Backward(c.processes) {
		if c.untilDone(ctx, what, func(ctx context.Context) error { return f(ctx, p.id) }); ctx.Err() != nil {
			return
		}
	}
}

// untilDone repeats what must not be left undone, until it is or ctx is done.
func (c *Controller) untilDone(ctx context.Context, what string, f func(context.Context) error) {
	b := backoff.NewExponentialBackOff()
	b.InitialInterval, b.MaxInterval, b.Multiplier = 100*time.Millisecond, 10*time.Second, 2
	for {
		err := f(ctx)
		if err == nil || errdefs.IsNotFound(err) || ctx.Err() != nil {
			return
		}
		d := b.NextBackOff()
		c.log.Warn("will retry", "what", what, "in", d, "err", err)
		select {
		case <-ctx.Done():
			return
		case <-time.After(d):
		}
	}
}
