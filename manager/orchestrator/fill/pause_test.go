package fill

import (
	"slices"
	"testing"

	"github.com/muster/muster/manager/orchestrator/restart"
	"github.com/muster/muster/manager/orchestrator/slot"
	"github.com/muster/muster/manager/scheduler"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// TestPauseKeepsSlots checks that a service resumes with the same slot numbers, including slots
// that were no longer being restarted.
func TestPauseKeepsSlots(t *testing.T) {
	r := newRunner(t)
	r.end = func(*clusterpb.Task) clusterpb.TaskState { return lifecycle.Running }
	failFirst := func() {
		r.Observe(slot.Group(r.State.Tasks())[0].Newest(), lifecycle.Failed)
		r.run(3)
	}
	expect := func(want ...uint32) {
		t.Helper()
		r.run(3)
		var serving []uint32
		for _, s := range slot.Group(r.State.Tasks()) {
			if s.Serving() != nil {
				serving = append(serving, s.Number)
			}
		}
		if !slices.Equal(serving, want) {
			t.Fatalf("slots %v serve, want %v", serving, want)
		}
	}
	r.Put("web", func(s *clusterpb.ServiceSpec) {
		spec.SetReplicas(s, 3)
		s.Task.Restart = &clusterpb.RestartPolicy{Condition: clusterpb.RestartPolicy_CONDITION_NONE}
	})
	expect(1, 2, 3)
	failFirst()
	r.Put("web", func(s *clusterpb.ServiceSpec) { spec.SetReplicas(s, 2) })
	expect(2, 3)
	failFirst()
	expect(3)
	r.Apply(state.PauseService(r.Service("web"), true))
	expect()
	r.Apply(state.PauseService(r.Service("web"), false))
	expect(2, 3)
}

// TestResumeWaitsForStoppingPredecessor checks that a resumed task waits for its stopping predecessor,
// however often the service was paused in between.
func TestResumeWaitsForStoppingPredecessor(t *testing.T) {
	r := newRunner(t)
	r.Put("web", func(*clusterpb.ServiceSpec) {})
	r.run(1)
	first := slot.Group(r.State.Tasks())[0].Newest()
	for _, paused := range []bool{true, false, true, false} {
		r.Apply(state.PauseService(r.Service("web"), paused))
		r.Settle(Controller(r.ID), restart.Controller(), scheduler.Controller())
	}
	if next := slot.Group(r.State.Tasks())[0].Newest(); next.GetDesired() != lifecycle.Ready || next.GetPredecessor() != first.GetId() {
		t.Errorf("task %v does not wait for %s", next, first.GetId())
	}
}
