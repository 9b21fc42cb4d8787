package state_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// TestLoads checks that every unfinished task is accounted for: either in its node's totals (Loads), or in the list of
// tasks that those totals omit (IrregularTasks). This must also be true after a restore.
func TestLoads(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		s := storetest.State(t, state.PutNode(&raftpb.PutNode{Id: "n1"}), state.PutNode(&raftpb.PutNode{Id: "n2"}))
		for range 40 {
			id, nodeID := fmt.Sprint(rapid.IntRange(1, 3).Draw(rt, "task")), rapid.SampledFrom([]string{"n1", "n2"}).Draw(rt, "node")
			changes := []*raftpb.Change{
				state.CreateTask(&clusterpb.Task{Id: id, Desired: lifecycle.Running, Spec: &clusterpb.TaskSpec{Reservations: &clusterpb.Resources{NanoCpus: 2, MemoryBytes: 3}}}),
				state.AssignTask(id, nodeID, nil), state.SetDesired(id, lifecycle.Shutdown, ""), state.DeleteTask(id), state.DeleteNode(nodeID, nil),
				state.ObserveTask(id, &clusterpb.TaskStatus{State: lifecycle.Failed}),
			}
			if next, err := storetest.TryAt(s, storetest.Start(), changes[rapid.IntRange(0, len(changes)-1).Draw(rt, "change")]); err == nil {
				checkLoads(rt, s) // the previous state is unchanged
				s = next
			}
		}
		restored, err := state.ReadSnapshot(bytes.NewReader(storetest.Snapshot(t, s)))
		if err != nil {
			rt.Fatal(err)
		}
		checkLoads(rt, restored)
	})
}

func checkLoads(t *rapid.T, s *state.State) {
	want, irregular := make(map[string]state.Load), slices.Collect(state.IrregularTasks(s))
	for task := range s.Tasks() {
		if n := task.GetNodeId(); n != "" && !lifecycle.Ended(task.GetStatus().GetState()) {
			load := want[n]
			if slices.Contains(irregular, task) {
				load.Irregular++
			} else {
				load.Tasks, load.NanoCPUs, load.MemoryBytes = load.Tasks+1, load.NanoCPUs+2, load.MemoryBytes+3
			}
			want[n] = load
		}
	}
	if got := maps.Collect(state.Loads(s)); !maps.Equal(got, want) {
		t.Fatalf("loads = %v, want %v", got, want)
	}
}
