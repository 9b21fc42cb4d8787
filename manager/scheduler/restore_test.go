package scheduler

import (
	"testing"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestTaskWaitsForTheRestoreOfItsImage(t *testing.T) {
	w := controltest.New(t)
	w.Apply(state.CreateCluster(&raftpb.CreateCluster{Id: "c", RootCa: []byte("ca"), WorkerSecret: "w", ManagerSecret: "m"}))
	w.AddNode("a")
	w.Put("web", func(*clusterpb.ServiceSpec) {})
	w.Apply(state.RaiseFormat(format.Fourth, nil))
	w.Apply(state.SetDataRestore(&clusterpb.DataRestore{Images: []*clusterpb.NodeImage{{Digest: "sha256:1"}}}))
	w.Apply(state.CreateTask(&clusterpb.Task{
		Id: "t", ServiceId: "web", Slot: 1, Desired: lifecycle.Running,
		Spec: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "app@sha256:1"}}},
	}))
	for _, want := range []string{"", "a"} {
		w.Turn(Controller())
		if task, _ := w.State.Task("t"); task.GetNodeId() != want {
			t.Fatalf("assigned to %q, want %q", task.GetNodeId(), want)
		}
		w.Apply(state.SetDataRestore(nil))
	}
}
