package standby

import (
	"strconv"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// withVolumes returns the nodes a, b and c. Node a has the volumes v0, v1 and so on.
func withVolumes(t *testing.T, count int) *controltest.World {
	t.Helper()
	w, list := controltest.New(t), new(raftpb.NodeVolumes)
	for _, name := range []string{"a", "b", "c"} {
		w.AddNode(name)
	}
	for i := range count {
		list.Volumes = append(list.Volumes, &clusterpb.NodeVolume{Spec: &clusterpb.VolumeSpec{Name: "v" + strconv.Itoa(i)}})
	}
	w.Apply(state.ObserveNode(&raftpb.ObserveNode{Id: "a", Volumes: list}))
	return w
}

func setOrder(name, target string) *raftpb.Change {
	order := &clusterpb.VolumeStandby{Target: target, Group: "v0", CreatedAt: &timestamppb.Timestamp{Seconds: 1}}
	return state.SetVolumeStatus(&raftpb.SetVolumeStatus{Name: name, Status: &raftpb.SetVolumeStatus_Standby{Standby: order}})
}

func TestOrderOutlivesOnlyARemovedTarget(t *testing.T) {
	for target, want := range map[string]bool{"b": false, "removed": true} {
		w := withVolumes(t, 1)
		w.Apply(setOrder("v0", target))
		next := nextOrder(w.State, "v0", &clusterpb.VolumeStandby{Target: "c"}, w.Now)
		if kept := next.GetCreatedAt().GetSeconds() == 1; kept != want {
			t.Errorf("after target %s, the order is %v", target, next)
		}
	}
}

func TestGroupWithTwoTargetsConflicts(t *testing.T) {
	w := withVolumes(t, 3)
	w.Apply(setOrder("v0", "b"), setOrder("v1", "b"), setOrder("v2", "c"))
	if got := Conflicts(w.State); len(got) != 1 || got["v2"] == nil {
		t.Errorf("got %q, want a conflict of v2", got)
	}
}

func TestVolumesWithoutSettingsNeedNoMemory(t *testing.T) {
	w := withVolumes(t, 1000)
	if got := testing.AllocsPerRun(3, func() { wantedOrders(w.State) }); got > 100 {
		t.Errorf("a pass over 1000 volumes allocates %.0f times", got)
	}
}
