package judge

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// A StatefulSet's pod keeps its node and its last status while that node is down.
func TestTaskOnDownNodeGetsTheCopies(t *testing.T) {
	s := newScene(t)
	data, now := &clusterpb.VolumeSpec{Name: "data"}, timestamppb.New(s.Now)
	s.Apply(state.CreateCluster(&raftpb.CreateCluster{Id: "c", Format: format.Fourth}), state.DeleteService("web"))
	s.Put("web", func(spec *clusterpb.ServiceSpec) {
		spec.Task.Containers[0].Mounts = []*clusterpb.Mount{{Target: "/d", Source: &clusterpb.Mount_Volume{Volume: &clusterpb.VolumeMount{Volume: data}}}}
	})
	s.run(minute)
	report := func(node string, v *clusterpb.NodeVolume) *raftpb.Change {
		return state.ObserveNode(&raftpb.ObserveNode{Id: node, Volumes: &raftpb.NodeVolumes{Volumes: []*clusterpb.NodeVolume{v}}})
	}
	round, order := &clusterpb.StandbyRound{OrderedAt: now, CaptureId: "1", CapturedAt: now}, &clusterpb.VolumeStandby{CreatedAt: now, Source: "b", Target: "c"}
	s.Apply(report("b", &clusterpb.NodeVolume{Spec: data, CreatedAt: now, UsedAt: now}),
		report("c", &clusterpb.NodeVolume{Spec: data, Transfer: &clusterpb.VolumeTransfer{Standby: round}}),
		state.SetVolumeStatus(&raftpb.SetVolumeStatus{Name: "data", Status: &raftpb.SetVolumeStatus_Standby{Standby: order}}))
	s.SetNode("b", clusterpb.NodeStatus_STATE_DOWN)
	s.silent("b")
	got := Service(s.State, s.Service("web"), s.Now).Answer(s.Evidence).String()
	for _, want := range []string{"unknown: its node is down", "later writes: muster volume failover data", "(1m0s ago), the newest available"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is not in %s", want, got)
		}
	}
}
