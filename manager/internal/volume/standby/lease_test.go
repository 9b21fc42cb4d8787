package standby

import (
	"testing"
	"time"

	"github.com/muster/muster/internal/volume/lease"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// acceptOrder makes the standby's node report that it can grant a lease.
func (s scene) acceptOrder() {
	if order := s.data().GetStandby(); order.GetTarget() != "" && order.GetTarget() != order.GetSource() {
		transfer := &clusterpb.VolumeTransfer{Standby: &clusterpb.StandbyRound{OrderedAt: order.GetCreatedAt()}}
		s.report(order.GetTarget(), &clusterpb.NodeVolume{Transfer: transfer, Fence: new(clusterpb.VolumeFence)})
		s.Settle(Controller())
	}
}

func TestLeaseNeedsAStandbyThatGrantsIt(t *testing.T) {
	s := armedScene(t)
	setTarget := func(to clusterpb.NodeStatus_State) {
		s.Apply(state.ObserveNode(&raftpb.ObserveNode{Id: "b", Status: &clusterpb.NodeStatus{State: to}}))
	}
	for _, step := range []struct {
		name    string
		change  func()
		seconds int
		want    time.Duration
	}{
		{"a restart of the standby's daemon", func() { s.reportRound(0, nil) }, 0, 30 * time.Second},
		{"an outage of the maximum age", func() { setTarget(clusterpb.NodeStatus_STATE_DOWN) }, 300, 30 * time.Second},
		{"a longer outage", func() {}, 1, 0},
		{"the return of an earlier release", func() { setTarget(clusterpb.NodeStatus_STATE_READY) }, 60, 0},
		{"its upgrade", s.acceptOrder, 0, 30 * time.Second},
	} {
		step.change()
		s.wait(step.seconds)
		if got := lease.Of(s.data()); got != step.want {
			t.Fatalf("after %s, the lease is %s, want %s", step.name, got, step.want)
		}
	}
}
