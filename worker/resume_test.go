package worker

import (
	"slices"
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/worker/task"
)

func TestKeptTasksArePartOfTheFullSet(t *testing.T) {
	before, _, err := new(desiredState).apply(&dispatchpb.Assignments{Index: 5, Full: true, Tasks: assigned("a", "b")})
	if err != nil {
		t.Fatal(err)
	}
	a := &dispatchpb.Assignments{Index: 7, Full: true, Tasks: assigned("c"), KeptTasks: []string{"a"}}
	if err := before.addKeptTasks(a); err != nil {
		t.Fatal(err)
	}
	next, gone, err := before.apply(a)
	if err != nil || len(next.tasks) != 2 || next.tasks["a"] != before.tasks["a"] || !slices.Equal(gone, []string{"b"}) {
		t.Fatalf("got %v without %v: %v", next, gone, err)
	}
	if err := next.addKeptTasks(&dispatchpb.Assignments{Full: true, KeptTasks: []string{"b"}}); !errdefs.IsFailedPrecondition(err) {
		t.Errorf("keeping an unknown task: %v", err)
	}
}

// A task has ended, but its assignment on the node still shows it as running. The node must not report the task's hash.
// It must also drop the task's network policy, because the address may belong to another task by now.
func TestOutdatedCopyOfAnEndedTask(t *testing.T) {
	running := &clusterpb.Task{
		Id: "a", Status: &clusterpb.TaskStatus{State: lifecycle.Running},
		Attachments: []*clusterpb.Attachment{{NetworkId: "back", Addresses: []string{"10.1.0.2"}}},
	}
	h := &desiredState{index: 5, tasks: map[string]*dispatchpb.TaskAssignment{"a": {Task: running}}}
	for want, s := range []task.Snapshot{
		{Task: running, Status: &clusterpb.TaskStatus{State: lifecycle.Failed}, Released: true},
		{Task: running, Status: running.GetStatus(), Attached: true},
	} {
		observed := map[string]task.Snapshot{"a": s}
		if policies, hashes := guards(h, observed), h.taskHashes(observed); len(policies) != want || len(hashes) != want {
			t.Errorf("%v: policies %v and hashes %v, want %d of each", s.Status, policies, hashes, want)
		}
	}
}
