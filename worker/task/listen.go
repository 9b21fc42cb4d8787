package task

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/muster/muster/internal/task/listening"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor"
)

const (
	// listenPoll is the initial polling interval of a starting task. It backs off up to maxListenPoll.
	listenPoll    = 10 * time.Millisecond
	maxListenPoll = 250 * time.Millisecond
	// listenReportDelay is how long a task waits for a listener before it reports that. Short waits are normal.
	listenReportDelay = time.Second
	// recheckPoll is the initial polling interval of a running task, short enough to notice a closed port within a
	// rollout's monitor period. It backs off up to maxRecheckPoll, or up to silentPoll while a port has no listener:
	// the task gets no connections there until its node has reported the listener.
	recheckPoll    = 500 * time.Millisecond
	maxRecheckPoll = 20 * time.Second
	silentPoll     = 2 * time.Second
	// maxOtherPorts limits ContainerStatus.other_ports.
	maxOtherPorts = 16
)

// listenerWatch follows the TCP listeners of a task's main container.
type listenerWatch struct {
	*watcher
	// checked is set if a health or readiness check decides when the container is ready.
	checked bool
	// isNamed is set if clients may reach the task by name on any port. A Kubernetes pod needs a Service for that.
	isNamed bool
	// exposed are the image's ports, and discovered the listeners of a task that has opened none of them.
	exposed, discovered []uint32
}

// portScan is the result of one look at a task's listeners.
type portScan struct {
	expectedPorts
	// silent are the expected ports without a listener. After an error, these are all of them.
	silent []uint32
	// others are the task's additional listeners. They are set only if there are silent ports.
	others []uint32
	// loopback are the loopback addresses that have a listener on a silent port.
	loopback []string
	// isNamed is as in listenerWatch.
	isNamed bool
	err     error
}

func (s portScan) open() []uint32 { return listening.Without(s.all(), s.silent) }

// watchListeners runs until ctx is done. Unless the main container is running already, it first waits until the
// container may get connections, and then calls listens on the controller's goroutine.
func (w *watcher) watchListeners(ctx context.Context, checked bool, listens func(result startScan)) {
	l := listenerWatch{watcher: w, checked: checked}
	hasOnlyName := hasDNSName(w.of) && len(publishedTargets(w.of)) == 0
	l.isNamed = hasOnlyName && !pod.IsKubernetes(w.of.GetSpec())
	if prober, ok := w.cfg.Executor.(executor.Prober); ok && (l.isNamed || hasOnlyName && !checked) {
		exposed, _ := prober.Exposed(ctx, w.id) // on error, do not wait
		l.exposed = listening.Union(convertPorts[uint32](exposed))
	}
	status := pod.MainStatus(w.Snapshot().Status)
	if l.isNamed {
		l.discovered = status.GetListenedPorts()
	}
	isStarting := status.GetState() != pod.Running
	if isStarting {
		result := l.awaitListeners(ctx)
		w.post(ctx, func() { listens(result) })
	}
	l.recheck(ctx, isStarting)
}

// namedPorts returns the ports to watch in a task without published or routed ports. These are the image's ports. If the
// task or its predecessor has listened elsewhere instead, those ports are watched too.
func (l listenerWatch) namedPorts(inherited []uint32) []uint32 {
	if !l.isNamed || len(listening.Common(l.exposed, inherited)) > 0 {
		inherited = nil
	}
	return listening.Union(l.exposed, inherited, l.discovered)
}

// discover returns the fixed ports on which a task listens, if it is reached only by name and has never had a listener.
func (l listenerWatch) discover(ctx context.Context) []uint32 {
	if !l.isNamed || l.cfg.Listeners == nil || len(pod.MainStatus(l.Snapshot().Status).GetListenedPorts()) > 0 {
		return nil
	}
	if s := l.scan(ctx); len(s.routed)+len(s.open()) > 0 {
		return nil
	}
	all, _ := l.cfg.Listeners(ctx, l.id) // on error, assume none
	fixed := slices.DeleteFunc(listening.Union(convertPorts[uint32](all)), func(p uint32) bool { return p >= firstEphemeralPort })
	return fixed[:min(len(fixed), maxOtherPorts)]
}

func (l listenerWatch) scan(ctx context.Context) (s portScan) {
	s.published, s.inherited = publishedTargets(l.of), listening.Inherited(l.of)
	s.isSlow = l.of.GetListenDelay() != nil
	if l.cfg.Targets != nil {
		s.routed = listening.Union(convertPorts[uint32](l.cfg.Targets(l.of)))
	}
	if len(s.all()) == 0 {
		s.exposed, s.isNamed = l.namedPorts(s.inherited), l.isNamed
	}
	if len(s.all()) == 0 {
		return s
	}
	found, err := l.cfg.Mesh.Silent(ctx, l.id, convertPorts[uint16](s.all()))
	s.silent, s.err = convertPorts[uint32](found), err
	switch {
	case err != nil:
		s.silent = s.all()
	case len(s.silent) > 0 && l.cfg.Listeners != nil:
		all, _ := l.cfg.Listeners(ctx, l.id) // on error, assume none
		s.others = listening.Without(listening.Union(convertPorts[uint32](all)), s.all())
		s.others = s.others[:min(len(s.others), maxOtherPorts)]
	}
	return s
}

// loopbackListeners returns the loopback addresses at which the task listens on silent ports, if the mesh can list them.
func (l listenerWatch) loopbackListeners(ctx context.Context, silent []uint32) (found []string) {
	mesh, ok := l.cfg.Mesh.(interface {
		Listening(ctx context.Context, taskID string, port uint16) []netip.Addr
	})
	if !ok {
		return nil
	}
	for _, port := range convertPorts[uint16](silent[:min(len(silent), maxOtherPorts)]) {
		for _, addr := range mesh.Listening(ctx, l.id, port) {
			if addr.IsLoopback() {
				found = append(found, netip.AddrPortFrom(addr, port).String())
			}
		}
	}
	slices.Sort(found)
	found = slices.Compact(found)
	return found[:min(len(found), maxOtherPorts)]
}

// startScan is the scan that ended a container's wait for its listeners.
type startScan struct {
	portScan
	checked bool
	// isEarly is set if the wait ended with silent ports, because no other replica serves the open ones.
	isEarly bool
}

// awaitListeners waits until the container listens, because earlier connections would be refused. The wait is always
// limited. Whether the task may replace another is the updater's decision.
func (l listenerWatch) awaitListeners(ctx context.Context) startScan {
	start, delays := time.Now(), wait.Exact(listenPoll, maxListenPoll)
	var reported []uint32
	for {
		s, waited := l.scan(ctx), time.Since(start)
		t, observed := l.order() // a user may have turned off the port check
		// Restarts in place must not wait for each other after an outage.
		isPatient := observed < lifecycle.Running && awaitsFirstListener(t, s, waited)
		if !isPatient && (l.checked || s.isSatisfied(s.silent) || waited >= s.timeout()) {
			return startScan{portScan: s, checked: l.checked}
		}
		// The updater gives the silent ports their time instead.
		replacesStopped := observed < lifecycle.Running && t.GetHold()
		if replacesStopped && s.canServeAlone(s.silent) && l.cfg.IsAlone != nil && l.cfg.IsAlone(t) {
			return startScan{portScan: s, isEarly: true}
		}
		missed := listening.Common(s.silent, listening.Inherited(t))
		if isPatient && len(missed) == 0 {
			missed = s.silent
		}
		if observed < lifecycle.Running && waited >= listenReportDelay && !slices.Equal(missed, reported) {
			reported = missed
			l.post(ctx, func() { l.update(func(status *clusterpb.TaskStatus) { statusOf(status, 0).SilentPorts = missed }) })
		}
		if !wait.Sleep(ctx, delays.Next()) {
			return startScan{portScan: s, checked: l.checked}
		}
	}
}

// record stores the scan in the status of the main container.
func (s startScan) record(c *clusterpb.ContainerStatus) {
	c.ListenedPorts, c.SilentPorts, c.OtherPorts = s.listened(c), nil, nil
	if s.checked || s.err != nil { // a check may take long to pass, so recheck reports the silent ports afterwards
		return
	}
	c.Listening = s.isEarly || len(s.all()) > 0 && s.isSatisfied(s.silent)
	c.SilentPorts, c.OtherPorts = s.reportedSilent(c.GetListenedPorts())
}

// remark returns a message for the user if the wait for published or routed ports timed out.
func (s startScan) remark() string {
	switch open := listening.Union(s.open(), s.others); {
	case s.checked, len(s.all()) == 0, len(s.exposed) > 0, s.isSatisfied(s.silent):
		return ""
	case s.err != nil:
		return fmt.Sprintf("cannot determine whether it is listening: %v", s.err)
	case len(open) > 0:
		return "it " + listening.Contrast(open, s.silent)
	}
	return fmt.Sprintf("nothing in it listens on %s after %s; it receives connections anyway", listening.Format(s.silent), listenTimeout)
}

// listened returns the expected ports on which the container listens or has listened.
func (s portScan) listened(c *clusterpb.ContainerStatus) []uint32 {
	return listening.Union(listening.Common(c.GetListenedPorts(), s.all()), s.open())
}

// reportedSilent returns the silent ports that managers need, and the task's other listeners. A port that is neither
// published nor routed counts only if it was open before, and the listener has not moved to another port. A port that only
// the predecessor had open counts only while the task has no listener at all.
func (s portScan) reportedSilent(listened []uint32) (silent, others []uint32) {
	switch {
	case len(s.exposed) == 0:
		return s.silent, s.others
	case len(s.others) > 0:
		return nil, nil
	case s.isNamed && len(s.open()) == 0:
		listened = listening.Union(listened, s.inherited)
	}
	return listening.Common(s.silent, listened), nil
}

// recheck keeps the ports in the main container's status current, until ctx is done. If the container has just started, it
// also discovers listeners for a while. A port that opens later may open on demand, so a successor does not have to open it.
func (l listenerWatch) recheck(ctx context.Context, isStarting bool) {
	delays := wait.Exact(recheckPoll, maxRecheckPoll)
	limit, runningAt := silentPoll, time.Now()
	for wait.Sleep(ctx, min(delays.Next(), limit)) {
		if l.observed() < lifecycle.Running {
			delays, runningAt = wait.Exact(recheckPoll, maxRecheckPoll), time.Now() // the monitor period has not begun
			continue
		}
		if isStarting && time.Since(runningAt) < listening.Grace {
			l.discovered = listening.Union(l.discovered, l.discover(ctx))
		}
		s, known := l.scan(ctx), pod.MainStatus(l.Snapshot().Status)
		// Confirm a closed port, because some servers reopen their socket when they reload.
		if len(listening.Common(s.silent, listening.Without(known.GetListenedPorts(), known.GetSilentPorts()))) > 0 && wait.Sleep(ctx, recheckPoll) {
			s = l.scan(ctx)
		}
		limit = maxRecheckPoll
		if s.err != nil {
			continue
		}
		if silent, _ := s.reportedSilent(known.GetListenedPorts()); len(silent) > 0 {
			limit, s.loopback = silentPoll, l.loopbackListeners(ctx, silent)
		}
		l.post(ctx, func() { l.recordPorts(s) })
	}
}

// recordPorts reports a scan of a running task, if it differs from the last one.
func (w *watcher) recordPorts(s portScan) {
	c := pod.MainStatus(w.Snapshot().Status)
	listened := s.listened(c)
	silent, others := s.reportedSilent(listened)
	// Only the first and the last additional listener are worth a report, because some servers open one for each client.
	sameOthers := (len(others) == 0) == (len(c.GetOtherPorts()) == 0) && slices.Equal(s.loopback, c.GetLoopbackListeners())
	if w.processes[0].gone() || slices.Equal(listened, c.GetListenedPorts()) && slices.Equal(silent, c.GetSilentPorts()) && sameOthers {
		return
	}
	w.update(func(status *clusterpb.TaskStatus) {
		own := statusOf(status, 0)
		own.ListenedPorts, own.SilentPorts, own.OtherPorts = listened, silent, others
		own.LoopbackListeners = s.loopback
		if len(silent) == 0 && !status.GetUnready() {
			status.Message = "" // the remark of a start that timed out
		}
	})
}
