package task

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/text"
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
	// briefOutput bounds in bytes what is kept of the output of all checks but the main
	// container's liveness check, so that managers accept the status of the largest pod.
	briefOutput = 512
)

var errNoExec = errors.New("this runtime cannot run health checks inside containers")

// startChecks runs the liveness and readiness checks of container i. A container
// without a liveness check counts as running at once; a main one with neither, when it
// listens.
func (w *watcher) startChecks(ctx context.Context, i int) {
	liveness, err := w.livenessCheck(ctx, pod.Narrow(w.of, i))
	if err != nil {
		if ctx.Err() == nil {
			w.conclude(i, blame(w.of.GetSpec(), i, err), nil)
		}
		return
	}
	status, readiness := pod.StatusAt(w.Snapshot().Status, i), spec.Readiness(pod.At(w.of.GetSpec(), i))
	if readiness != nil {
		w.wg.Go(func() { w.check(ctx, i, readiness, status.GetReadiness().GetState() == passing, w.takeReadiness) })
	}
	switch {
	case liveness != nil:
		w.wg.Go(func() { w.check(ctx, i, liveness, status.GetState() == pod.Running, w.takeLiveness) })
	case status.GetState() == pod.Running:
	case i == 0 && readiness == nil:
		w.wg.Go(func() {
			silent := awaitListeners(ctx, w.cfg.Mesh, w.cfg.Executor, w.of)
			w.post(ctx, func() { w.running(i, silent) })
		})
	default:
		w.running(i, "")
	}
}

// running reports that container i runs, with a remark for the user that may be empty.
func (w *watcher) running(i int, remark string) {
	if w.processes[i].gone() {
		return
	}
	w.report(w.observed(), func(s *clusterpb.TaskStatus) {
		statusOf(s, i).State = pod.Running
		summarize(w.of.GetSpec(), s)
		s.Message = cmp.Or(s.GetMessage(), remark)
	})
}

// livenessCheck returns the health check of a narrowed task, or nil when it has none.
func (w *watcher) livenessCheck(ctx context.Context, t *clusterpb.Task) (check *clusterpb.HealthCheck, err error) {
	prober, ok := w.cfg.Executor.(executor.Prober)
	if !ok {
		return executor.MergeHealth(pod.Main(t.GetSpec()).GetHealth(), nil), nil
	}
	err = persist(ctx, forever, func(ctx context.Context) (err error) {
		check, err = prober.HealthCheck(ctx, t)
		return err
	})
	return check, err
}

// check repeats a check of container i until ctx is done, and hands each outcome to
// take. passed says that an earlier daemon has seen it pass.
func (w *watcher) check(ctx context.Context, i int, check *clusterpb.HealthCheck, passed bool, take func(int, *clusterpb.HealthStatus)) {
	tracker := health.NewTracker(check, pod.StatusAt(w.Snapshot().Status, i).GetStartedAt().AsTime())
	if passed {
		tracker.Resume()
	}
	checker := &health.Checker{TaskID: w.processes[i].id, Check: check, Addresses: answersAt(w.of), Exec: w.exec}
	for ctx.Err() == nil { // Run returns when the check has failed, but readiness may come back
		checker.Run(ctx, tracker, func(tr *health.Tracker) {
			outcome := tr.Status()
			w.post(ctx, func() { take(i, outcome) })
		})
	}
}

// takeLiveness acts on the outcome of a liveness check.
func (w *watcher) takeLiveness(i int, h *clusterpb.HealthStatus) {
	write := w.update
	if old := pod.Health(w.Snapshot().Status, i); h.GetState() == old.GetState() && h.GetFailingStreak() == old.GetFailingStreak() {
		write = w.amend // one more success is no news for managers
	}
	write(func(s *clusterpb.TaskStatus) {
		if i == 0 {
			s.Health = h
		} else {
			statusOf(s, i).Health = brief(h)
		}
		if h.GetState() == passing {
			statusOf(s, i).State = pod.Running
		}
	})
	if h.GetState() == failing {
		w.conclude(i, blame(w.of.GetSpec(), i, unhealthy{output: lastOutput(h)}), nil)
	}
}

// takeReadiness acts on the outcome of a readiness check. It may fail for days, so
// managers hear only of changes.
func (w *watcher) takeReadiness(i int, h *clusterpb.HealthStatus) {
	write := w.update
	if h.GetState() == pod.StatusAt(w.Snapshot().Status, i).GetReadiness().GetState() {
		write = w.amend
	}
	write(func(s *clusterpb.TaskStatus) { statusOf(s, i).Readiness = brief(h) })
}

// brief returns an outcome with only the beginning of its last result.
func brief(h *clusterpb.HealthStatus) *clusterpb.HealthStatus {
	last := proto.CloneOf(h.GetLog()[len(h.GetLog())-1])
	last.Output = text.Clean(last.GetOutput(), briefOutput)
	return &clusterpb.HealthStatus{State: h.GetState(), FailingStreak: h.GetFailingStreak(), Log: []*clusterpb.HealthResult{last}}
}

// lastOutput returns what the last check printed, on one line: it ends up in tables.
func lastOutput(h *clusterpb.HealthStatus) string {
	if n := len(h.GetLog()); n > 0 {
		return strings.Join(strings.Fields(h.GetLog()[n-1].GetOutput()), " ")
	}
	return ""
}

// exec runs a check's command. A runtime that is away is waited for within the
// check's timeout; it says nothing about the task.
func (w *watcher) exec(ctx context.Context, id string, argv []string) (status int32, output string, err error) {
	prober, ok := w.cfg.Executor.(executor.Prober)
	if !ok {
		return 0, "", errNoExec
	}
	err = persist(ctx, forever, func(ctx context.Context) (err error) {
		status, output, err = prober.Exec(ctx, id, argv)
		return err
	})
	return status, output, err
}

// answersAt returns the addresses at which the node reaches the task.
func answersAt(t *clusterpb.Task) []string {
	if network.Instead(t.GetSpec()) == network.Host {
		return []string{"127.0.0.1"}
	}
	return network.Addresses(t.GetAttachments())
}
