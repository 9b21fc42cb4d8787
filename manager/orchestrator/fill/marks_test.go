package fill

import (
	"slices"
	"testing"

	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

func TestMissingSlotsAreAddedBesideMarkedOnes(t *testing.T) {
	w := world(t)
	w.Put("web", func(s *clusterpb.ServiceSpec) { s.GetReplicated().Replicas = 6 })
	c := Controller(w.ID)
	w.Settle(c)
	c.Observe(control.NewDelta(state.NewState(), w.State, nil))
	c.Plan(w.State, "web", w.Now) // marks all slots

	before, slots := w.State, slot.Group(w.State.TasksOf("web"))
	w.Apply(state.DeleteTask(slots[1].Newest().GetId()), state.DeleteTask(slots[4].Newest().GetId()))
	w.Observe(slots[2].Newest(), lifecycle.Failed) // slot 3 loses its mark, but is not missing
	refs := make(map[state.Ref]struct{})
	for _, ref := range before.Refs() {
		if ref.Kind == state.KindTask {
			refs[ref] = struct{}{}
		}
	}
	c.Observe(control.NewDelta(before, w.State, refs))

	changes, _ := c.Plan(w.State, "web", w.Now)
	var added []uint32
	for _, change := range changes {
		if task := change.GetCreateTask().GetTask(); task != nil {
			added = append(added, task.GetSlot())
		}
	}
	if want := []uint32{3, 2, 5}; !slices.Equal(added, want) {
		t.Errorf("created tasks in the slots %v, want %v", added, want)
	}
}
