package state

import (
	"slices"

	"github.com/muster/muster/internal/api/feature"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// maxSiblings limits the search for a serving task of the same service. Otherwise scaling up would take quadratic time.
const maxSiblings = 32

// setExpectations gives a new task the data with which its node judges its start. The state machine does this, so that
// it covers the tasks of every controller.
func setExpectations(tx *tx, t *clusterpb.Task) {
	svc, ok := tx.services.get(t.GetServiceId())
	if !ok || spec.IsJob(svc.GetSpec()) || !feature.UpdateWatch.In(tx.cluster.one()) {
		return
	}
	t.ProgressDeadline = rollout.Config(svc).GetProgressDeadline()
	if !svc.GetSpec().GetUpdate().GetIgnoreTraffic() {
		earlier := precedent(tx, svc, t)
		t.ListenedPorts = withNewTargets(listenedPorts(svc, earlier), earlier, t)
	}
}

// precedent returns the task that shows where t has to listen, or nil.
//
// A restart with the same spec has no precedent while no task of the service serves. The members of a clustered
// application may listen only after they have found each other in DNS, which lists only ready tasks. The members of an
// ordered service may have different roles, so they are no precedent for each other.
func precedent(tx *tx, svc *clusterpb.Service, t *clusterpb.Task) *clusterpb.Task {
	before, ok := tx.tasks.get(t.GetPredecessor())
	if ok && (before.GetSpecVersion() != t.GetSpecVersion() || before.GetRunningAt() == nil || lifecycle.Serving(before)) {
		return before
	}
	if spec.IsOrdered(svc.GetSpec()) {
		return nil
	}
	searched := 0
	for sibling := range tx.tasks.with(taskByService, svc.GetId()) {
		if lifecycle.Serving(sibling) {
			return sibling
		}
		if searched++; searched == maxSiblings {
			break
		}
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
