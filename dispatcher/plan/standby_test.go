package plan

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestStandbyNodePrefetchesImages(t *testing.T) {
	w := canaryWorld(t, 0)
	w.apply(append(addNode("n2"), state.CreateVolume(&clusterpb.VolumeSpec{Name: "data"}, nil))...)
	w.send("n2")
	expect := func(change *raftpb.Change, want string) {
		t.Helper()
		w.apply(change)
		_, due := w.step.Nodes["n2"]
		if got := w.send("n2").GetImageOrders().GetPrefetch(); !due || len(got) != 1 || got[0].GetImage() != want {
			t.Errorf("n2 is notified: %t; it prefetches %v, want %s", due, got, want)
		}
	}
	order := &clusterpb.VolumeStandby{Target: "n2", ServiceIds: []string{"web"}}
	expect(state.SetVolumeStatus(&raftpb.SetVolumeStatus{Name: "data", Status: &raftpb.SetVolumeStatus_Standby{Standby: order}}), "web:2")
	svc, _ := w.st.Service("web")
	expect(edited(svc, func(s *clusterpb.ServiceSpec) { pod.Main(s.GetTask()).Image = "web:3" }), "web:3")
}
