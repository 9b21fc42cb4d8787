package state

import (
	"testing"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

func TestChangesOfReadinessAreDated(t *testing.T) {
	running := func(unready bool, restarts uint32) *clusterpb.Task {
		return &clusterpb.Task{
			Spec:   &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Expand: true}}},
			Status: &clusterpb.TaskStatus{State: lifecycle.Running, Unready: unready, Containers: []*clusterpb.ContainerStatus{{Restarts: restarts}}},
		}
	}
	for name, tt := range map[string]struct {
		format    uint32
		old, next *clusterpb.Task
		dated     bool
	}{
		"first ready":         {format.Fifth, new(clusterpb.Task), running(false, 0), true},
		"unready":             {format.Fifth, running(false, 0), running(true, 0), true},
		"restart in a report": {format.Fifth, running(false, 0), running(false, 1), true},
		"still unready":       {format.Fifth, running(true, 0), running(true, 1), false},
		"still ready":         {format.Fifth, running(false, 1), running(false, 1), false},
		"during an upgrade":   {format.Fourth, running(false, 0), running(true, 0), false},
	} {
		tx := begin(NewState(), 1, time.Unix(100, 0))
		if err := tx.restore(&raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_Cluster{Cluster: &clusterpb.Cluster{Id: "c", Format: tt.format}}}); err != nil {
			t.Fatal(err)
		}
		tx.recordReadiness(tt.next, tt.old)
		if at := tt.next.GetReadyChangedAt(); (at != nil) != tt.dated {
			t.Errorf("%s: the change is dated %v", name, at)
		}
	}
}
