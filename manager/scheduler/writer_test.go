package scheduler

import (
	"testing"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

// Until the task of a removed service is marked for stopping, a worker cannot distinguish that task from a task that
// shares the volume on purpose.
func TestWriterIsAssignedAfterRemovedServiceIsAskedToStop(t *testing.T) {
	w := controltest.New(t)
	w.AddNode("a")
	w.Put("new", func(*clusterpb.ServiceSpec) {})
	for _, service := range []string{"removed", "new"} {
		w.Apply(state.CreateTask(&clusterpb.Task{Id: service, ServiceId: service, Slot: 1, Spec: mounting("data"), Desired: lifecycle.Running}))
	}
	w.Apply(state.AssignTask("removed", "a", nil))
	for _, want := range []string{"", "a"} {
		w.Turn(Controller())
		if next, _ := w.State.Task("new"); next.GetNodeId() != want {
			t.Fatalf("assigned to %q, want %q", next.GetNodeId(), want)
		}
		w.Apply(state.SetDesired("removed", lifecycle.Remove, ""))
	}
}
