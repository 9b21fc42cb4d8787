package update_test

import (
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/internal/task/servicetest"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
)

func (s *scenario) advance(d time.Duration) { s.until(s.Now.Add(d), func() bool { return false }) }

// report records a status for the wanted tasks of an image, a second from now.
func (s *scenario) report(image string, status *clusterpb.TaskStatus) {
	s.advance(time.Second)
	for t := range s.State.TasksOf("web") {
		if lifecycle.Wanted(t) && pod.Main(t.GetSpec()).GetImage() == image {
			s.Apply(state.ObserveTask(t.GetId(), status))
		}
	}
}

func TestRestartInPlaceFailsTheSlot(t *testing.T) {
	for name, status := range map[string]*clusterpb.TaskStatus{
		"in its backoff":  servicetest.Crashed(lifecycle.Running, 1),
		"already serving": servicetest.Restarted(1),
		"never running":   servicetest.Crashed(lifecycle.Starting, 1),
		"not prepared":    {State: lifecycle.Preparing, Err: "exit status 3"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, cfg := range []*clusterpb.UpdateConfig{
				{FailureAction: clusterpb.UpdateConfig_FAILURE_ACTION_ROLLBACK, Order: clusterpb.UpdateConfig_ORDER_START_FIRST},
				canary(1, clusterpb.UpdateConfig_PROMOTE_AUTO),
			} {
				s := start(t, 2, cfg)
				s.stall("v2", 1, lifecycle.Running)
				s.image("v2")
				s.report("v2", status)
				s.minute()
				s.expect(clusterpb.UpdateStatus_STATE_ROLLBACK_COMPLETED, "2 v1", "exit status 3")
			}
		})
	}
}

func TestResumeAcceptsEarlierRestartsInPlace(t *testing.T) {
	s := start(t, 1, nil)
	s.image("v2")
	for n := range uint32(2) {
		s.report("v2", servicetest.Crashed(lifecycle.Running, n+1))
		s.minute()
		s.expect(clusterpb.UpdateStatus_STATE_PAUSED, "", "exit status 3")
		s.changeStatus(s.resume)
		s.minute()
		s.expect(clusterpb.UpdateStatus_STATE_UPDATING, "", "")
	}
	s.report("v2", servicetest.Restarted(2))
	s.minute()
	s.expect(clusterpb.UpdateStatus_STATE_COMPLETED, "1 v2", "")
}

func TestRestartInPlaceRestartsTheMonitorPeriod(t *testing.T) {
	cfg := waitConfig(clusterpb.UpdateConfig_ORDER_START_FIRST, 1)
	cfg.Monitor = seconds(90)
	s := start(t, 1, cfg)
	s.image("v2")
	for n := range uint32(3) {
		s.report("v2", servicetest.Restarted(n+1))
		s.minute()
	}
	s.expect(clusterpb.UpdateStatus_STATE_UPDATING, "1 v1, 1 v2", "")
	s.minute()
	s.expect(clusterpb.UpdateStatus_STATE_COMPLETED, "1 v2", "")
}

func TestOldTaskKeepsRestartingInStuckRollouts(t *testing.T) {
	cfg := waitConfig(clusterpb.UpdateConfig_ORDER_START_FIRST, 1)
	cfg.Monitor = seconds(90)
	s := start(t, 1, cfg)
	s.image("v2")
	s.report("v2", servicetest.Crashed(lifecycle.Running, 1))
	s.report("v1", servicetest.Crashed(lifecycle.Running, 1))
	s.run()
	if got := rollout.Overdue(s.status()); !strings.Contains(got, "restarting: exit status 3") {
		t.Errorf("overdue: %q", got)
	}
	s.report("v2", servicetest.Restarted(1))
	s.stall("v3", 1, lifecycle.Running)
	s.image("v3")
	s.report("v1", servicetest.Restarted(1))
	s.run()
	s.expect(clusterpb.UpdateStatus_STATE_UPDATING, "1 v1", "")
}

func TestScaleDownPrefersRestartedTasks(t *testing.T) {
	s := start(t, 3, nil)
	first := slot.Group(s.State.TasksOf("web"))[0].Newest()
	s.Apply(state.ObserveTask(first.GetId(), servicetest.Restarted(1)))
	s.scale(2)
	s.run()
	if _, kept := s.State.Task(first.GetId()); kept {
		t.Error("a task without restarts was removed instead")
	}
}
