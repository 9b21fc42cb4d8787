package scheduler

import (
	"slices"
	"testing"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestUnplacedTaskHasReasonCode(t *testing.T) {
	for version, want := range map[uint32]clusterpb.TaskStatus_Reason{
		format.Second: clusterpb.TaskStatus_REASON_UNSPECIFIED, format.Third: clusterpb.TaskStatus_REASON_NO_SUITABLE_NODE,
	} {
		w := controltest.New(t)
		w.Apply(state.CreateCluster(&raftpb.CreateCluster{Id: "c1"}), state.RaiseFormat(version, nil))
		addTasks(t, w, "web", "1", reserve(10, 0))
		w.Turn(Controller())
		status := slices.Collect(w.State.TasksOf("web"))[0].GetStatus()
		if status.GetReason() != want || lifecycle.ReasonOf(status) != clusterpb.TaskStatus_REASON_NO_SUITABLE_NODE {
			t.Errorf("format %d: the status is %v, want the reason %v", version, status, want)
		}
	}
}
