package task

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

const (
	// unhealthyDrainTimeout limits how long established connections to an unhealthy task may continue. The timeout is
	// short, because these connections are most likely stuck.
	unhealthyDrainTimeout = 2 * time.Second
	// leaveTimeout limits the wait for every node's mesh to remove the task.
	leaveTimeout = 5 * time.Second
	// pollPeriod is how often connections are counted.
	pollPeriod = 100 * time.Millisecond
	// maxPoll is the maximum backoff after failed counts.
	maxPoll = 2 * time.Second
	// killTimeout limits the wait for a killed process to exit before the kill is retried.
	killTimeout = 10 * time.Second
	// dnsGracePeriod delays the stop of a task that is reached through DNS. A client may have resolved the task's
	// address just before the DNS records were removed, and needs time to connect.
	dnsGracePeriod = 500 * time.Millisecond
)

// stop removes the task from the mesh, drains its connections, and stops its processes. Controller.finish frees the
// task's resources afterward.
func (c *Controller) stop(ctx context.Context, t *clusterpb.Task, act action, next clusterpb.TaskState) {
	c.processes[0].follow(ctx)
	c.setLeaving(true)
	c.thawToStop(ctx)
	if isReachable(c.cfg, t) && c.observed() == lifecycle.Running && !c.discarded() {
		c.drain(ctx, t, act)
	}
	c.end(ctx, t, next)
}

// isReachable reports whether clients may have connections to the task, through published ports, through routes, or
// by name in one of its networks.
func isReachable(cfg Config, t *clusterpb.Task) bool {
	return len(t.GetPorts()) > 0 || hasDNSName(t) || cfg.Routed != nil && cfg.Routed(t.GetId())
}

func hasDNSName(t *clusterpb.Task) bool { return len(network.Own(t.GetAttachments())) > 0 }

// setLeaving removes the task from this node's mesh immediately, without waiting for the managers, or undoes that.
func (c *Controller) setLeaving(leaving bool) {
	c.mu.Lock()
	c.leaving = leaving
	c.mu.Unlock()
	c.cfg.Changed()
}

// drain waits until no node sends new connections to the task, and then until its existing connections close. Both
// waits are limited, and end early if the main process exits or the task is discarded.
func (c *Controller) drain(ctx context.Context, t *clusterpb.Task, act action) {
	ctx, cancel := cancelOnClose(ctx, c.processes[0].done)
	defer cancel()
	ctx, stop := cancelOnClose(ctx, c.gone)
	defer stop()
	ctx, release := cancelOnClose(ctx, c.overdue)
	defer release()
	if t.GetStopGrace() != nil { // this period includes the drain, so leave half of it for the hook and the process
		var expire context.CancelFunc
		ctx, expire = context.WithTimeout(ctx, gracePeriod(t, 0)/2)
		defer expire()
	}

	limit := spec.DrainTimeout(pod.Main(t.GetSpec()))
	if act == evict {
		// Do not wait for the other nodes. Managers remove the task from those nodes' meshes only after receiving the
		// task's health status, so there is no index to wait for yet.
		limit = min(limit, unhealthyDrainTimeout)
	} else {
		left, done := context.WithTimeout(ctx, leaveTimeout)
		err := c.cfg.Mesh.Left(left, t.GetDesiredIndex())
		done()
		if err != nil && ctx.Err() == nil {
			c.log.Warn("stopping before all nodes confirmed the task's removal from the routing mesh", "waited", leaveTimeout)
		}
	}
	if hasDNSName(t) {
		wait.Sleep(ctx, min(dnsGracePeriod, limit))
	}
	c.awaitIdle(ctx, t, limit)
}

// awaitIdle waits up to limit until the task has no connections, or the managers have found that it hangs.
func (c *Controller) awaitIdle(ctx context.Context, t *clusterpb.Task, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	lastLogged := "" // the last failure logged
	for delay := pollPeriod; ctx.Err() == nil; {
		if latest, _ := c.order(); latest.GetSkipDrain() {
			return
		}
		n, err := c.connections(ctx, t)
		switch {
		case err == nil && n == 0:
			return
		case err == nil:
			delay, lastLogged = pollPeriod, ""
		case ctx.Err() == nil: // keep waiting if the count fails
			delay = wait.Double(delay, pollPeriod, maxPoll)
			if reason := err.Error(); reason != lastLogged {
				lastLogged = reason
				c.log.Warn("count connections", "err", err)
			}
		}
		wait.Sleep(ctx, delay)
	}
}

// connections counts the connections to the task.
func (c *Controller) connections(ctx context.Context, t *clusterpb.Task) (int, error) {
	var addrs []netip.Addr
	for _, a := range network.Addresses(t.GetAttachments()) {
		if addr, err := netip.ParseAddr(a); err == nil {
			addrs = append(addrs, addr)
		}
	}
	return c.cfg.Mesh.Connections(ctx, addrs)
}

// stopContainer stops the process of container i and records how it exited. It signals the container even if no start
// was recorded, because the daemon may have died before recording the start.
func (c *Controller) stopContainer(ctx context.Context, t *clusterpb.Task, i int) {
	known := pod.StatusAt(c.Snapshot().Status, i)
	if pod.Ended(known) || ctx.Err() != nil {
		return
	}
	c.stopProcess(ctx, t, i)
	if p := c.processes[i]; p.gone() && known.GetState() != pod.Waiting {
		c.amend(func(s *clusterpb.TaskStatus) { recordExit(statusOf(s, i), pod.Stopped, p.cause) })
	}
}

// stopProcess runs the pre-stop hook of container i, and then stops its process.
func (c *Controller) stopProcess(ctx context.Context, t *clusterpb.Task, i int) {
	p := c.processes[i]
	p.follow(ctx)
	grace := c.preStop(ctx, t, i)
	c.retryUntilDone(ctx, "stop", func(ctx context.Context) error { return p.terminate(ctx, pod.Narrow(t, i), grace, c.overdue) })
}

// terminate sends the stop signal and kills the process if it does not exit within the grace period. t must be the
// result of pod.Narrow. Closing overdue shortens the period.
func (p *process) terminate(ctx context.Context, t *clusterpb.Task, grace time.Duration, overdue <-chan struct{}) error {
	if p.gone() || ctx.Err() != nil {
		return nil // the next daemon stops the process
	}
	if err := p.exec.Signal(ctx, t); err != nil {
		return err
	}
	inTime, cancel := cancelOnClose(ctx, overdue)
	defer cancel()
	if least := min(grace, spec.GraceAfterHook); p.waitFor(ctx, least) || p.waitFor(inTime, grace-least) || ctx.Err() != nil {
		return nil // the next daemon gives the process its grace period
	}
	if err := p.exec.Kill(ctx, p.id); err != nil {
		return err
	}
	if !p.waitFor(ctx, killTimeout) {
		return errUnkillable
	}
	return nil
}

var errUnkillable = errors.New("the process did not exit after SIGKILL")
