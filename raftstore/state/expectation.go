package state

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/task/listening"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// maxSiblings limits the search for a serving task of the same service. Otherwise scaling up would take quadratic time.
const maxSiblings = 32

// maxListenDelay is the longest start that a task passes on to its successors.
const maxListenDelay = 10 * time.Minute

// setExpectations gives a new task the data with which its node judges its start. The state machine does this, so that
// it covers the tasks of every controller.
func (tx *tx) setExpectations(t *clusterpb.Task) {
	svc, ok := tx.services.get(t.GetServiceId())
	if !ok || spec.IsJob(svc.GetSpec()) || !feature.UpdateWatch.In(tx.cluster.one()) {
		return
	}
	t.ProgressDeadline = rollout.Config(svc).GetProgressDeadline()
	overridden := svc.GetUpdate().GetIgnoreGuards() && !rollout.IsOver(svc.GetUpdate().GetState())
	if !listening.IsChecked(svc.GetSpec()) || overridden {
		return
	}
	earlier := tx.precedent(svc, t)
	if earlier == nil || !feature.NarrowGuards.In(tx.cluster.one()) {
		t.ListenedPorts = withNewTargets(listenedPorts(svc, earlier), earlier, t)
		return
	}
	// Only a port that all replicas have open is expected. Any other may belong to the leader among them.
	t.ListenedPorts = tx.expectedPorts(svc, earlier, t)
	delay := listenDelay(earlier)
	for _, sibling := range tx.servingSiblings(svc) {
		t.ListenedPorts = listening.Common(t.GetListenedPorts(), tx.expectedPorts(svc, sibling, t))
		delay = max(delay, listenDelay(sibling))
	}
	if delay > 0 {
		t.ListenDelay = durationpb.New(delay)
	}
}

// servingSiblings returns some of a service's serving tasks.
func (tx *tx) servingSiblings(svc *clusterpb.Service) (serving []*clusterpb.Task) {
	searched := 0
	for sibling := range tx.tasks.with(taskByService, svc.GetId()) {
		if lifecycle.Serving(sibling) {
			serving = append(serving, sibling)
		}
		if searched++; searched == maxSiblings {
			break
		}
	}
	return serving
}

// expectedPorts returns the ports that the next task has to open to replace an earlier task.
func (tx *tx) expectedPorts(svc *clusterpb.Service, earlier, next *clusterpb.Task) []uint32 {
	ports := provenPorts(svc, earlier, next)
	if !feature.StackEvidence.In(tx.cluster.one()) {
		return ports
	}
	return listening.WithMovedRoutes(ports, svc, earlier, next)
}

// provenPorts returns the ports that an earlier task passes on to the next one. A task whose spec was not rolled out
// completely proves nothing, and passes on the ports that it inherited itself.
func provenPorts(svc *clusterpb.Service, earlier, next *clusterpb.Task) []uint32 {
	inRollout := earlier.GetSpecVersion() == svc.GetSpecVersion() && !rollout.IsOver(svc.GetUpdate().GetState())
	if inRollout || rollout.FellShort(svc, earlier.GetSpecVersion()) {
		return withNewTargets(earlier.GetListenedPorts(), earlier, next)
	}
	return withNewTargets(listenedPorts(svc, earlier), earlier, next)
}

// listenDelay returns how long after becoming RUNNING a task or its predecessors opened their ports. A change after a
// crash or after maxListenDelay is not part of a start.
func listenDelay(t *clusterpb.Task) time.Duration {
	own := t.GetPortsChangedAt().AsTime().Sub(t.GetRunningAt().AsTime())
	if t.GetCrashedAt() != nil || own > maxListenDelay || len(listening.Silent(t)) > 0 {
		own = 0
	}
	return max(own, t.GetListenDelay().AsDuration())
}

// recordPorts dates the last step of a running task's start: it opens a silent port or its first port for the first time. It
// also dates the closing of all ports, and their reopening. Other changes are routine for some servers.
func (tx *tx) recordPorts(t, old *clusterpb.Task) {
	if old.GetRunningAt() == nil || t.GetStatus().GetState() != lifecycle.Running || !feature.NarrowGuards.In(tx.cluster.one()) {
		return
	}
	was, is := pod.MainStatus(old.GetStatus()), pod.MainStatus(t.GetStatus())
	opened := listening.Without(is.GetListenedPorts(), was.GetListenedPorts())
	if len(was.GetListenedPorts()) > 0 {
		opened = listening.Common(opened, was.GetSilentPorts())
	}
	if len(opened) > 0 || listening.Stopped(t) != listening.Stopped(old) {
		t.PortsChangedAt = tx.stamp
	}
}

// precedent returns the task that shows where t has to listen, or nil.
//
// A restart with the same spec has no precedent while no task of the service serves. The members of a clustered
// application may listen only after they have found each other in DNS, which lists only ready tasks. The members of an
// ordered service may have different roles, so they are no precedent for each other.
func (tx *tx) precedent(svc *clusterpb.Service, t *clusterpb.Task) *clusterpb.Task {
	before, ok := tx.tasks.get(t.GetPredecessor())
	if ok && (before.GetSpecVersion() != t.GetSpecVersion() || before.GetRunningAt() == nil || lifecycle.Serving(before)) {
		return before
	}
	if spec.IsOrdered(svc.GetSpec()) {
		return nil
	}
	if serving := tx.servingSiblings(svc); len(serving) > 0 {
		return serving[0]
	}
	return nil
}

// listenedPorts returns the ports that a task passes on. If it never ran, or a rollback undoes its spec, these are the
// ports that it inherited itself. A port that it has closed while serving others is left out.
func listenedPorts(svc *clusterpb.Service, t *clusterpb.Task) []uint32 {
	state := svc.GetUpdate().GetState()
	undone := rollout.IsRollback(state) && !rollout.IsOver(state) && t.GetSpecVersion() != svc.GetSpecVersion()
	if t.GetRunningAt() == nil || undone {
		return t.GetListenedPorts()
	}
	c := pod.MainStatus(t.GetStatus())
	open := slices.DeleteFunc(slices.Clone(c.GetListenedPorts()), func(p uint32) bool { return slices.Contains(c.GetSilentPorts(), p) })
	if len(open) == 0 {
		return c.GetListenedPorts()
	}
	return open
}

// withNewTargets adds the next task's target for each published port whose target an earlier task listened on.
func withNewTargets(listened []uint32, earlier, next *clusterpb.Task) []uint32 {
	ports := slices.Clone(listened)
	for _, old := range earlier.GetPorts() {
		if !port.IsTCP(old) || old.GetPublished() == 0 || !slices.Contains(listened, old.GetTarget()) {
			continue
		}
		if i := slices.IndexFunc(next.GetPorts(), func(p *clusterpb.Port) bool { return port.Of(p) == port.Of(old) }); i >= 0 {
			ports = append(ports, next.GetPorts()[i].GetTarget())
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}
