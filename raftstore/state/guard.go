package state

import (
	"slices"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/task/listening"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
)

// liftGuards ends the effects of a guard that a new spec has turned off. svc is the service with that spec, and may be
// modified. Its rollout must be the same as before.
func (tx *tx) liftGuards(old, svc *clusterpb.Service) {
	if !feature.NarrowGuards.In(tx.cluster.one()) {
		return
	}
	u := svc.GetUpdate()
	liftsPorts := listening.IsChecked(old.GetSpec()) && !listening.IsChecked(svc.GetSpec())
	liftsTraffic := !old.GetSpec().GetUpdate().GetIgnoreTraffic() && svc.GetSpec().GetUpdate().GetIgnoreTraffic()
	failedByPorts := slices.ContainsFunc(u.GetProgress(), func(e *clusterpb.SlotUpdate) bool {
		t, _ := tx.tasks.get(e.GetTaskId())
		return e.GetFailed() && lifecycle.Serving(t) && listening.MissesPort(t)
	})
	failedByTraffic := u.GetTraffic().GetResult() == clusterpb.TrafficVerdict_RESULT_FAILED
	lifted := liftsPorts && failedByPorts || liftsTraffic && failedByTraffic
	if resumed, err := rollout.Resume(svc, tx.now); err == nil && lifted && rollout.HasFailed(u) {
		svc.Update = resumed
		svc.Update.Version = tx.index
	}
	if liftsPorts {
		tx.releaseStartingTasks(svc)
	}
}

// releaseStartingTasks ends the wait of a service's starting tasks for the ports of their predecessors.
func (tx *tx) releaseStartingTasks(svc *clusterpb.Service) {
	for _, old := range slices.Collect(tx.tasks.with(taskByService, svc.GetId())) {
		if lifecycle.Wanted(old) && old.GetRunningAt() == nil && len(old.GetListenedPorts()) > 0 {
			t := shallowTask(old)
			t.ListenedPorts = nil
			t.DesiredIndex = tx.index // a new index sends the task to its node again
			tx.setTask(t)
		}
	}
}
