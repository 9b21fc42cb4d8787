package standby

import (
	"fmt"
	"slices"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/task/order"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/raftstore/state"
)

const noTrigger = clusterpb.VolumeMove_TRIGGER_UNSPECIFIED

// decidePlanned moves a group to its standby if its tasks must leave a working node. Such a failover needs no lease and
// no fresh standby, because it fails without a last round.
func (a *Assessment) decidePlanned(s *state.State) {
	if lifecycle.TakesTasks(a.Source) || !lifecycle.Connected(a.Source) || !feature.LastRound.In(s.Cluster()) {
		return
	}
	tasks := a.tasks(s)
	trigger := a.plannedTrigger(tasks)
	if trigger == noTrigger {
		return
	}
	if obstacle := a.checkPlanned(s, tasks, trigger); obstacle != "" {
		a.Obstacle = obstacle
		return
	}
	a.planned = trigger
}

func (a *Assessment) plannedTrigger(tasks []*clusterpb.Task) clusterpb.VolumeMove_Trigger {
	isPlaced := func(t *clusterpb.Task) bool { return t.GetNodeId() != "" }
	switch {
	case len(tasks) == 0:
		return noTrigger
	case a.Source.GetDescription().GetStopping():
		return clusterpb.VolumeMove_TRIGGER_SHUTDOWN
	case a.Source.GetSpec().GetAvailability() == clusterpb.NodeSpec_AVAILABILITY_DRAIN:
		return clusterpb.VolumeMove_TRIGGER_DRAIN
	case !lifecycle.Active(a.Source) && !slices.ContainsFunc(tasks, isPlaced): // "kubectl drain" pauses and evicts
		return clusterpb.VolumeMove_TRIGGER_DRAIN
	}
	return noTrigger
}

// checkPlanned returns the reason why the tasks are better left on the source, or "".
func (a *Assessment) checkPlanned(s *state.State, tasks []*clusterpb.Task, trigger clusterpb.VolumeMove_Trigger) string {
	v := a.volumes[0]
	drainedAgain := a.Source.GetVersion() > v.GetVersion()
	if v.GetMove().GetTrigger() == trigger && a.hasJustFailed(s, v) && !drainedAgain {
		return fmt.Sprintf("its move to the standby failed: %s; to retry, activate node %s and drain it again",
			v.GetMove().GetErr(), lifecycle.NodeName(a.Source))
	}
	if trigger == clusterpb.VolumeMove_TRIGGER_SHUTDOWN { // the tasks stop in any case
		return ""
	}
	for _, t := range tasks {
		svc, _ := s.Service(t.GetServiceId())
		if reason := order.ForMove(svc.GetSpec(), s); reason != "" && lifecycle.Serving(t) {
			return fmt.Sprintf("task %s could not start again: it would be %s", pod.ShortName(t), reason)
		}
	}
	return ""
}
