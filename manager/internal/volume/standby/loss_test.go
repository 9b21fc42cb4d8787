package standby

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestOnlyAFaultOfTheNodeCountsAsALoss(t *testing.T) {
	const unwritable, full, hung = whypb.Cause_CAUSE_STATE_UNWRITABLE, whypb.Cause_CAUSE_DISK_FULL, whypb.Cause_CAUSE_CONTAINERD_HUNG
	const unhealthy = clusterpb.HealthStatus_STATE_UNHEALTHY
	for name, tt := range map[string]struct {
		causes        []whypb.Cause
		serving, want bool
		health        clusterpb.HealthStatus_State
	}{
		"dead disk":                      {causes: []whypb.Cause{unwritable}, serving: true, want: true},
		"full disk under a writer":       {causes: []whypb.Cause{unwritable, full}, serving: true},
		"hung containerd under a writer": {causes: []whypb.Cause{hung}, serving: true},
		"hung containerd":                {causes: []whypb.Cause{hung}, want: true},
		"hung containerd and writer":     {causes: []whypb.Cause{hung}, serving: true, health: unhealthy, want: true},
		"hung writer":                    {serving: true, health: unhealthy},
		"crashing application":           {},
	} {
		s := armedScene(t)
		s.Apply(state.RaiseFormat(format.Sixth, nil))
		if tt.serving {
			running := &clusterpb.TaskStatus{State: lifecycle.Running, Health: &clusterpb.HealthStatus{State: tt.health}}
			s.Apply(state.AssignTask("db.1", "a", nil), state.ObserveTask("db.1", running))
		}
		s.reportRound(0, s.fence())
		source, _ := s.State.Node("a")
		report := &raftpb.ObserveNode{Id: "a", Description: proto.CloneOf(source.GetDescription())}
		for _, cause := range tt.causes {
			report.Status = &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_UNWELL}
			report.Description.Findings = append(report.Description.Findings, &clusterpb.Finding{Code: finding.Code(cause)})
		}
		s.Apply(state.ObserveNode(report))
		if early, due := s.wait(29), s.wait(1); early || due != tt.want {
			t.Errorf("%s: failover after 29 s: %t, and after 30 s: %t", name, early, due)
		}
	}
}

func TestRestartOnAnUnwellNodeGetsTheFullDelay(t *testing.T) {
	s := armedScene(t)
	s.Apply(state.RaiseFormat(format.Sixth, nil))
	s.SetNode("a", clusterpb.NodeStatus_STATE_UNWELL)
	s.Now = s.Now.Add(time.Hour)
	s.reportRound(0, s.fence())
	starting := &clusterpb.TaskStatus{State: lifecycle.Starting, At: timestamppb.New(s.Now)}
	s.Apply(state.AssignTask("db.1", "a", nil), state.ObserveTask("db.1", starting))
	if s.wait(29) || !s.wait(1) {
		t.Errorf("the failover did not start after 30 s: %v", s.data())
	}
}

// A failover that was canceled before the loss does not count as an attempt.
func TestVanishedCopyFailsOver(t *testing.T) {
	s := armedScene(t)
	s.Apply(state.RaiseFormat(format.Sixth, nil))
	s.Apply(state.StartVolumeMove([]string{"data"}, &clusterpb.VolumeMove{Id: "old", Failover: true, Source: "a", Target: "b"}))
	s.Apply(state.AdvanceVolumeMove(s.data().GetMove(), volume.Failed, "canceled"))
	s.reportRound(0, s.fence())
	s.wait(1)
	s.Apply(state.ObserveNode(&raftpb.ObserveNode{Id: "a", Volumes: new(raftpb.NodeVolumes)}))
	if s.wait(29) || !s.wait(1) {
		t.Errorf("the failover did not start after 30 s: %v", s.data())
	}
}
