package task

import (
	"cmp"
	"context"
	"errors"
	"net"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/scratch"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/health"
)

const (
	passing = clusterpb.HealthStatus_STATE_HEALTHY
	failing = clusterpb.HealthStatus_STATE_UNHEALTHY
	// briefOutput limits the stored output, in bytes, of all checks except the main container's
	// liveness check. This keeps the status of the largest pod small enough for managers to accept.
	briefOutput = 512
)

var errNoExec = errors.New("this runtime cannot run health checks inside containers")

// startChecks runs the liveness and readiness checks of container i. A container counts as running once it has passed
// its liveness check, unless it has none or the check has AssumeHealthy. The main container must also listen on its
// ports (see awaitListeners).
func (w *watcher) startChecks(ctx context.Context, i int) {
	untilExit, cancel := cancelOnClose(ctx, w.processes[i].done) // an unresponsive runtime must not hide the exit
	defer cancel()
	liveness, err := w.livenessCheck(untilExit, pod.Narrow(w.of, i))
	if err != nil {
		if untilExit.Err() == nil {
			w.conclude(i, attributeError(w.of.GetSpec(), i, err), nil)
		}
		return
	}
	status, readiness := pod.StatusAt(w.Snapshot().Status, i), spec.Readiness(pod.At(w.of.GetSpec(), i))
	if readiness != nil {
		tracker := health.NewTracker(readiness, status.GetStartedAt().AsTime())
		w.wg.Go(func() {
			w.check(ctx, i, readiness, tracker, status.GetReadiness().GetState() == passing, w.handleReadiness)
		})
	}
	if liveness != nil {
		take := func(i int, h *clusterpb.HealthStatus) { w.handleLiveness(ctx, i, livenessProbe, h) }
		tracker := newLivenessTracker(w.of, w.Snapshot().Status, i, liveness, status.GetStartedAt().AsTime())
		w.wg.Go(func() { w.check(ctx, i, liveness, tracker, status.GetState() == pod.Running, take) })
	}
	awaitsPass := liveness != nil && !liveness.GetAssumeHealthy()
	switch {
	case i == 0:
		w.processes[0].awaitsListeners = status.GetState() != pod.Running && len(w.of.GetListenedPorts()) > 0
		w.wg.Go(func() {
			w.watchListeners(ctx, awaitsPass || readiness != nil, func(s startScan) { w.handleListeners(s, awaitsPass) })
		})
	case !awaitsPass && status.GetState() != pod.Running && !w.processes[i].gone():
		w.update(func(s *clusterpb.TaskStatus) { statusOf(s, i).State = pod.Running })
	}
}

// handleListeners ends the main container's wait for its listeners. The container then counts as running, unless it
// still has to pass its liveness check.
func (w *watcher) handleListeners(scan startScan, awaitsPass bool) {
	w.processes[0].awaitsListeners = false
	if w.processes[0].gone() {
		return
	}
	status := w.Snapshot().Status
	runs := !awaitsPass || status.GetHealth().GetState() == passing
	write := w.update
	if !runs && len(pod.MainStatus(status).GetSilentPorts()) == 0 {
		write = w.amend // the first pass reports the scan
	}
	write(func(s *clusterpb.TaskStatus) {
		scan.record(statusOf(s, 0))
		if runs {
			statusOf(s, 0).State = pod.Running
			summarize(w.of.GetSpec(), s)
			s.Message = cmp.Or(s.GetMessage(), scan.remark())
		}
	})
}

// livenessCheck returns a container's health check, or nil. The task must be the result of [pod.Narrow].
func (w *watcher) livenessCheck(ctx context.Context, t *clusterpb.Task) (check *clusterpb.HealthCheck, err error) {
	prober, ok := w.cfg.Executor.(executor.Prober)
	if !ok {
		return executor.MergeHealth(pod.Main(t.GetSpec()).GetHealth(), nil), nil
	}
	err = retryUnavailable(ctx, forever, func(ctx context.Context) (err error) {
		check, err = prober.HealthCheck(ctx, t)
		return err
	})
	return check, err
}

// check runs a health check on container i repeatedly until ctx is done, and passes each result to the callback. The
// parameter "passed" is true if the check had already succeeded before the daemon restarted.
func (w *watcher) check(ctx context.Context, i int, check *clusterpb.HealthCheck, tracker *health.Tracker, passed bool, take func(int, *clusterpb.HealthStatus)) {
	if passed {
		tracker.Resume()
	}
	checker := newChecker(w.cfg.Executor, w.of, i, check)
	for ctx.Err() == nil { // Run returns on failure; run it again, because readiness may recover
		checker.Run(ctx, tracker, func(tr *health.Tracker) {
			outcome := tr.Status()
			w.post(ctx, func() { take(i, outcome) })
		})
	}
}

// handleLiveness acts on the outcome of a liveness or startup check.
func (w *watcher) handleLiveness(ctx context.Context, i int, probe probeEvents, h *clusterpb.HealthStatus) {
	if w.hasCompleted(i) {
		return
	}
	w.countProbe(probe.failed, i, h)
	if h.GetState() == failing {
		w.countEvent(probe.kill, i, "")
	}
	write := w.update
	if !isNews(w.Snapshot().Status, i, h) {
		write = w.amend // a repeated success needs no report
	}
	write(func(s *clusterpb.TaskStatus) {
		setHealth(s, i, h)
		if h.GetState() == passing && !w.processes[i].awaitsListeners {
			statusOf(s, i).State = pod.Running
		}
	})
	if h.GetState() == failing {
		w.handleFailure(ctx, i, unhealthyError{output: lastOutput(h)})
	}
}

// isNews reports whether managers need the outcome h of container i's liveness check. During a first start on a new
// volume, the status message includes the check's output.
func isNews(s *clusterpb.TaskStatus, i int, h *clusterpb.HealthStatus) bool {
	old := pod.Health(s, i)
	return h.GetState() != old.GetState() || h.GetFailingStreak() != old.GetFailingStreak() ||
		initializedVolume(s, i) != "" && lastOutput(h) != lastOutput(old)
}

// setHealth stores the outcome of the liveness or startup check of container i. A nil outcome clears it.
func setHealth(s *clusterpb.TaskStatus, i int, h *clusterpb.HealthStatus) {
	switch {
	case i == 0:
		s.Health = h
	case h == nil:
		statusOf(s, i).Health = nil
	default:
		statusOf(s, i).Health = truncateHealth(h)
	}
}

// handleReadiness acts on the result of a readiness check. The check may fail for days, so only
// changes are reported to managers.
func (w *watcher) handleReadiness(i int, h *clusterpb.HealthStatus) {
	w.countProbe(kubepod.ReadinessFailed, i, h)
	write := w.update
	if h.GetState() == pod.StatusAt(w.Snapshot().Status, i).GetReadiness().GetState() {
		write = w.amend
	}
	write(func(s *clusterpb.TaskStatus) { statusOf(s, i).Readiness = truncateHealth(h) })
}

// truncateHealth returns a health status with only its last result, truncated.
func truncateHealth(h *clusterpb.HealthStatus) *clusterpb.HealthStatus {
	last := proto.CloneOf(h.GetLog()[len(h.GetLog())-1])
	last.Output = text.Clean(last.GetOutput(), briefOutput)
	return &clusterpb.HealthStatus{State: h.GetState(), FailingStreak: h.GetFailingStreak(), Log: []*clusterpb.HealthResult{last}}
}

// lastOutput returns the output of the last check on one line, for display in tables.
func lastOutput(h *clusterpb.HealthStatus) string {
	if n := len(h.GetLog()); n > 0 {
		return strings.Join(strings.Fields(h.GetLog()[n-1].GetOutput()), " ")
	}
	return ""
}

// newChecker returns the checker for a check or hook of container i.
func newChecker(run executor.Executor, t *clusterpb.Task, i int, check *clusterpb.HealthCheck) *health.Checker {
	c := &health.Checker{
		TaskID: pod.ContainerID(t.GetId(), pod.At(t.GetSpec(), i).GetName()), Check: check, Addresses: checkAddresses(t),
		Exec: func(ctx context.Context, id string, argv []string) (int32, string, error) {
			return execCheck(ctx, run, id, argv)
		},
		FollowRedirects: pod.IsKubernetes(t.GetSpec()), Freezes: freezesOf(run),
	}
	host := check.GetHost()
	if scratch.IsTask(t.GetId()) { // the node has no route to it
		host = scratch.Address
	}
	if host != "" {
		// Connect from the container, so that the check reaches nothing that the task cannot reach.
		c.Addresses = []string{host}
		c.Dial = func(ctx context.Context, _, addr string) (net.Conn, error) {
			if dialer, ok := run.(executor.Dialer); ok {
				return dialer.Dial(ctx, c.TaskID, addr)
			}
			return nil, errNoExec
		}
	}
	return c
}

// execCheck runs a check's command. If the runtime is unavailable, execCheck waits for the runtime within the check's
// timeout, because a runtime outage does not reflect the task's health.
func execCheck(ctx context.Context, run executor.Executor, id string, argv []string) (status int32, output string, err error) {
	prober, ok := run.(executor.Prober)
	if !ok {
		return 0, "", errNoExec
	}
	err = retryUnavailable(ctx, forever, func(ctx context.Context) (err error) {
		status, output, err = prober.Exec(ctx, id, argv)
		return err
	})
	return status, output, err
}

// checkAddresses returns the addresses at which the node reaches the task.
func checkAddresses(t *clusterpb.Task) []string {
	if network.Instead(t.GetSpec()) == network.Host {
		return []string{"127.0.0.1"}
	}
	if own := t.GetSpec().GetNetworks(); len(own) > 0 && own[0].GetNetwork() == kubename.Network {
		// Use the pod's IP, because a server in a Kubernetes pod may listen only on that address.
		return network.Known(t.GetAttachments())
	}
	return network.Addresses(t.GetAttachments())
}
