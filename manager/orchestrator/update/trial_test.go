package update_test

import (
	"testing"
	"time"

	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// TestStartFirstKeepsOldTaskDuringMonitorPeriod covers a new task that fails right after it starts. Its slot must not
// become empty, because the old task was never stopped.
func TestStartFirstKeepsOldTaskDuringMonitorPeriod(t *testing.T) {
	for name, tt := range map[string]struct {
		action clusterpb.UpdateConfig_FailureAction
		want   clusterpb.UpdateStatus_State
	}{
		"rollback": {rollBack, rollbackCompleted},
		"pause":    {clusterpb.UpdateConfig_FAILURE_ACTION_PAUSE, paused},
		"continue": {goOn, completed},
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t, 3, &clusterpb.UpdateConfig{Order: startFirst, Monitor: seconds(5), FailureAction: tt.action})
			before := s.ids()
			s.failing("bad")
			s.image("bad")
			s.until(s.Now.Add(time.Minute), func() bool { return s.status().GetState() == tt.want })
			s.expect(tt.want, "3 v1", "")
			for id := range before {
				if task, _ := s.State.Task(id); !lifecycle.Serving(task) {
					t.Errorf("task %s was replaced", id)
				}
			}
			if s.minServing < 3 {
				t.Errorf("only %d slots served at a time", s.minServing)
			}
		})
	}
}

// TestUnreadyDuringMonitorPeriod checks that a task has to stay ready for its whole monitor period.
func TestUnreadyDuringMonitorPeriod(t *testing.T) {
	s := start(t, 1, &clusterpb.UpdateConfig{Order: startFirst, Monitor: seconds(30), FailureAction: rollBack})
	s.image("v2")
	s.until(s.Now.Add(10*time.Second), func() bool { return false })
	s.Unready(slot.Group(s.State.TasksOf("web"))[0].Newest())
	s.until(s.Now.Add(time.Minute), func() bool { return s.status().GetState() == rollbackCompleted })
	s.expect(rollbackCompleted, "1 v1", "")
}

func TestStartFirstKeepsAnUnreadyTask(t *testing.T) {
	s := start(t, 1, &clusterpb.UpdateConfig{Order: startFirst, Monitor: seconds(30)})
	old := slot.Group(s.State.TasksOf("web"))[0].Newest()
	s.Unready(old)
	s.image("v2")
	s.until(s.Now.Add(10*time.Second), func() bool { return false })
	if old, _ = s.State.Task(old.GetId()); !lifecycle.Wanted(old) {
		t.Error("the old task was stopped while the new one is on trial")
	}
	s.run()
	s.expect(completed, "1 v2", "")
}

// TestSupersededDuringMonitorPeriod checks that a slot never has more than two tasks, however often a
// rollout is superseded.
func TestSupersededDuringMonitorPeriod(t *testing.T) {
	s := start(t, 2, &clusterpb.UpdateConfig{Order: startFirst, Monitor: seconds(30)})
	s.check = func() {
		for _, sl := range slot.Group(s.State.TasksOf("web")) {
			if n := len(sl.Wanted()); n > 2 {
				t.Fatalf("slot %d has %d tasks", sl.Number, n)
			}
		}
	}
	for _, image := range []string{"v2", "v3", "v4"} {
		s.image(image)
		s.until(s.Now.Add(10*time.Second), func() bool { return false })
	}
	s.run()
	s.expect(completed, "2 v4", "")
	if s.minServing < 2 {
		t.Errorf("only %d slots served at a time", s.minServing)
	}
}
