package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/worker/executor"
)

const (
	// runtimeTimeout is how long to wait for an unavailable runtime, such as a restarting containerd,
	// before failing a task.
	runtimeTimeout = 60 * time.Second
	// throttleTimeout replaces runtimeTimeout while a registry applies its rate limit. Failing the task sooner would
	// not help, because its replacement would only send more requests. maxThrottleDelay caps the registry's Retry-After
	// delay.
	throttleTimeout, maxThrottleDelay = 15 * time.Minute, 5 * time.Minute
	// forever is the timeout for an unavailable runtime in calls that must not give up, because a failure would affect
	// a running task.
	forever = 365 * 24 * time.Hour
	// progressPeriod limits how often progress is reported to managers.
	progressPeriod = time.Second
)

// cancelOnClose returns a context that is also canceled when c is closed.
func cancelOnClose(ctx context.Context, c <-chan struct{}) (context.Context, context.CancelFunc) {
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

// retryUnavailable calls f again while the runtime or a registry is unavailable. The timeout starts with the first
// failure, because a pull may fail long after it has started.
func retryUnavailable(ctx context.Context, timeout time.Duration, f func(ctx context.Context) error) error {
	b := wait.Jittered(100*time.Millisecond, 5*time.Second).WithFactor(2)
	err := f(ctx)
	for since := time.Now(); errdefs.IsUnavailable(err); err = f(ctx) {
		delay, limit := b.Next(), timeout
		if d := throttleDelay(err); d > 0 {
			delay, limit = d, throttleTimeout
		}
		if time.Since(since)+delay > limit || !wait.Sleep(ctx, delay) {
			break
		}
	}
	return err
}

// throttleDelay returns the delay before the next pull if err reports a registry's rate limit or Retry-After. For any
// other error, it returns 0.
func throttleDelay(err error) time.Duration {
	if part, ok := errors.AsType[containerError](err); ok {
		return part.throttle
	}
	rejection, ok := errors.AsType[*image.Refusal](err)
	if !ok || rejection.RetryAfter == 0 && rejection.StatusCode != http.StatusTooManyRequests {
		return 0
	}
	return min(cmp.Or(rejection.RetryAfter, time.Minute), maxThrottleDelay)
}

// prepare creates the containers, except for containers that must be created just before they start (see
// prepareToStart). It is canceled if the task should stop.
func (c *Controller) prepare(ctx context.Context, t *clusterpb.Task) error {
	ctx, cancel := cancelOnClose(ctx, c.unwanted)
	defer cancel()
	if len(t.GetAttachments()) > 0 {
		if err := c.cfg.Mesh.Up(ctx, c.id); err != nil {
			return err
		}
	}
	failedPulls := make(map[int]error)
	for i := range c.processes {
		if isPreparedLate(t.GetSpec(), i) || pod.AwaitsRestart(pod.StatusAt(c.Snapshot().Status, i)) {
			continue
		}
		err := c.prepareContainer(ctx, t, i)
		if err != nil && isPullFailure(err) && retriesPreparation(c.cfg, t) {
			failedPulls[i] = err
		} else if err != nil {
			return err
		}
	}
	if err := c.postponePulls(t, failedPulls); err != nil {
		return err
	}
	c.prepared = true
	return nil
}

func (c *Controller) prepareContainer(ctx context.Context, t *clusterpb.Task, i int) error {
	nodeIP := ""
	if c.cfg.NodeIP != nil {
		nodeIP = c.cfg.NodeIP()
	}
	var links []string
	if c.cfg.Links != nil {
		links = c.cfg.Links(t)
	}
	c.mu.Lock()
	c.reportedProgress = make(map[string]bool)
	c.mu.Unlock()
	isRetry := false
	err := retryUnavailable(ctx, runtimeTimeout, func(ctx context.Context) error {
		// Read the files and image sources on each attempt, because the managers may have sent new ones.
		err := c.cfg.Executor.Prepare(ctx, executor.Request{Task: narrowToPrepare(c.Snapshot(), i), Sources: c.imageSources(), NodeIP: nodeIP, Links: links}, c.progress)
		if err != nil && isPullFailure(err) && retriesPreparation(c.cfg, t) {
			c.countEvent(kubepod.PullFailed, i, err.Error())
			return flatten("", err) // the caller reports the failure before it retries
		}
		switch {
		case throttleDelay(err) > 0:
			c.reportProgress("waiting to pull again: " + err.Error())
		case errdefs.IsUnavailable(err) && isPullFailure(err) && !isRetry: // later errors may differ only in a port number
			c.reportProgress("retrying: " + err.Error())
		}
		isRetry = true
		return err
	})
	if err != nil {
		return attributeError(t.GetSpec(), i, err)
	}
	c.resolvePullEvent(i)
	return nil
}

// narrowToPrepare returns the task with only container i. A restart uses the node's copy of the image, so that it does
// not wait for a registry, unless the image is new.
func narrowToPrepare(now Snapshot, i int) *clusterpb.Task {
	one := pod.Narrow(now.Task, i)
	isNew := pod.StatusAt(now.Status, i).GetLastExit().GetErr() == kubepod.ImageChanged
	if pod.Restarts(now.Status) > 0 && !isNew && pod.Main(one.GetSpec()).GetPull() == clusterpb.ContainerSpec_PULL_ALWAYS {
		one = proto.CloneOf(one)
		pod.Main(one.GetSpec()).Pull = clusterpb.ContainerSpec_PULL_UNSPECIFIED
	}
	return one
}

func (c *Controller) imageSources() []*dispatchpb.ImageSource {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sources
}

// progress reports a preparation message, at most once per progressPeriod.
func (c *Controller) progress(message string) {
	c.mu.Lock()
	isDue := time.Since(c.lastProgress) >= progressPeriod
	c.mu.Unlock()
	if isDue {
		c.reportProgress(message)
	}
}

// reportProgress reports each message of a preparation only once, because managers take a new status for progress.
func (c *Controller) reportProgress(message string) {
	c.mu.Lock()
	shouldReport := c.status.GetState() == lifecycle.Preparing && !c.reportedProgress[message]
	if shouldReport {
		c.lastProgress = time.Now()
		c.reportedProgress[message] = true
	}
	c.mu.Unlock()
	if shouldReport {
		c.report(lifecycle.Preparing, func(s *clusterpb.TaskStatus) { s.Message = message })
	}
}

// startFirstContainer waits until the node admits the task, and starts its first container. The edit is nil if the
// task survives a failed start.
func (c *Controller) startFirstContainer(ctx context.Context, t *clusterpb.Task) (edit func(*clusterpb.TaskStatus), err error) {
	if c.cfg.Admit != nil {
		wanted, cancel := cancelOnClose(ctx, c.unwanted)
		defer cancel()
		err := c.cfg.Admit(wanted, t, func(reason string) {
			c.log.Info("delaying a start", "reason", reason)
			c.report(lifecycle.Ready, func(s *clusterpb.TaskStatus) { s.Message, s.Err = reason, reason })
		})
		if err != nil || c.stopping() { // the assignments that end the wait may withdraw the task
			return nil, cmp.Or(err, context.Canceled)
		}
	}
	first, w := pod.StartOrder(t.GetSpec())[0], watcher{Controller: c, of: t}
	edit, err = c.start(ctx, t, first)
	if err == nil || ctx.Err() != nil || c.stopping() {
		return edit, err
	}
	if isPullFailure(err) && w.retriesLater(first, err) || isStartError(err) && w.survivesFailedStart(ctx, first, err) {
		err = nil
	}
	return edit, err
}

// start starts the process of container i, unless the task should stop. It returns the status edit
// to report with the new state.
func (c *Controller) start(ctx context.Context, t *clusterpb.Task, i int) (edit func(*clusterpb.TaskStatus), err error) {
	if err := c.resetContainer(ctx, i); err != nil {
		return nil, err
	}
	if !c.prepared {
		// The task was prepared before the daemon restarted, and a host reboot may have undone the preparation.
		if err := c.prepare(ctx, t); err != nil {
			return nil, err
		}
	}
	ports, err := c.hostPorts(t)
	if err != nil {
		return nil, err
	}
	wanted, cancel := cancelOnClose(ctx, c.unwanted)
	defer cancel()
	if err := c.prepareToStart(wanted, t, i); err != nil {
		return nil, err
	}
	c.setDetached(false)
	if c.cfg.Fence != nil {
		if err := c.cfg.Fence(wanted, t); err != nil {
			return nil, err
		}
	}
	if len(t.GetAttachments()) > 0 {
		c.cfg.Mesh.Known(wanted, c.id) // many applications exit if their first DNS lookup fails
	} else if kubepod.UsesHostNetwork(t.GetSpec()) {
		c.cfg.Mesh.Known(wanted, kubename.HostClient)
	}
	var started *clusterpb.ContainerStatus
	err = retryUnavailable(wanted, runtimeTimeout, func(ctx context.Context) (err error) {
		started, err = c.cfg.Executor.Start(ctx, pod.Narrow(t, i))
		return err
	})
	if err != nil {
		return nil, startError{attributeError(t.GetSpec(), i, fmt.Errorf("start: %w", err))}
	}
	return func(s *clusterpb.TaskStatus) {
		own := statusOf(s, i)
		own.Id, own.Pid, own.State = started.GetId(), started.GetPid(), pod.Starting
		own.StartedAt = cmp.Or(started.GetStartedAt(), own.GetStartedAt(), timestamppb.Now())
		own.NewVolume = newVolumeOf(t.GetSpec(), started)
		countRestart(own)
		clearError(s)
		if pod.At(t.GetSpec(), i).GetRole() == pod.Init {
			own.State = pod.Running // it has no check to pass
		}
		s.HostPorts = ports
		summarize(t.GetSpec(), s)
	}, nil
}

// hostPorts returns the task's host ports, reusing any that were already chosen.
func (c *Controller) hostPorts(t *clusterpb.Task) ([]*clusterpb.Port, error) {
	c.mu.Lock()
	ports := c.status.GetHostPorts()
	c.mu.Unlock()
	if len(ports) > 0 || !slices.ContainsFunc(t.GetPorts(), port.HasHostMode) {
		return ports, nil
	}
	return c.cfg.HostPorts(t)
}

// finish reports the final state of a task whose process is gone, and frees its resources. The state is saved to disk
// first, because the exit status cannot be recovered once the resources are freed.
func (c *Controller) finish(ctx context.Context, t *clusterpb.Task, next clusterpb.TaskState) {
	if c.released {
		return
	}
	if !lifecycle.Ended(c.observed()) {
		c.thawToStop(ctx)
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

// end stops the containers that are still running, in their stop order, and reports a final
// state with its reason.
func (c *Controller) end(ctx context.Context, t *clusterpb.Task, next clusterpb.TaskState) {
	if c.observed() >= lifecycle.Starting {
		for _, group := range stopOrder(t.GetSpec()) {
			var wg sync.WaitGroup
			for _, i := range group {
				wg.Go(func() { c.stopContainer(ctx, t, i) })
			}
			if wg.Wait(); ctx.Err() != nil {
				return
			}
		}
	}
	c.report(next, func(s *clusterpb.TaskStatus) {
		s.Unready, s.Paused = false, false
		cancelRestarts(s)
		if c.cause != nil && next != lifecycle.Shutdown {
			setError(s, c.cause)
		}
		for i := range s.GetContainers() {
			s.Err = recordInterruption(s, i, s.GetErr())
		}
	})
}

// free releases or removes every container. The main container goes last, together with the shared
// resources.
func (c *Controller) free(ctx context.Context, op string, f func(ctx context.Context, id string) error) {
	for _, p := range slices.Backward(c.processes) {
		if c.retryUntilDone(ctx, op, func(ctx context.Context) error { return f(ctx, p.id) }); ctx.Err() != nil {
			return
		}
	}
}

// retryUntilDone retries a mandatory operation until it succeeds or ctx is done.
func (c *Controller) retryUntilDone(ctx context.Context, op string, f func(context.Context) error) {
	b := wait.Jittered(100*time.Millisecond, 10*time.Second).WithFactor(2)
	for {
		err := f(ctx)
		if err == nil || errdefs.IsNotFound(err) || ctx.Err() != nil {
			return
		}
		d := b.Next()
		c.log.Warn("will retry", "what", op, "in", d, "err", err)
		if !wait.Sleep(ctx, d) {
			return
		}
	}
}
