package state_test

import (
	"slices"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestRecoveryIsRecorded(t *testing.T) {
	pending := []*clusterpb.FormerNode{{Id: "n1", Hostname: "m2", Addr: "192.0.2.2:2377", Manager: true}}
	s := restoreGolden(t, "recovery", commands([][]*raftpb.Change{
		{cluster(), node("n1"), reportsVolumes("n1", "data")},
		{state.RemoveVolume("data")},
		{state.RaiseFormat(format.Second, nil), state.CancelVolumeOrders(), state.SetRecovery(&clusterpb.Recovery{Epoch: 3, Pending: pending})},
	}))
	c := s.Cluster()
	if r := c.GetRecovery(); r.GetEpoch() != 3 || len(r.GetPending()) != 1 || format.Of(c) != format.Second {
		t.Errorf("the cluster is %v", c)
	}
	if orders := state.VolumeOrders(s); len(orders) > 0 {
		t.Errorf("orders for %v", orders)
	}
}

// TestCancelVolumeOrders covers three operations that make a node delete data: a removal, the last
// phase of a move and a stack sweep.
func TestCancelVolumeOrders(t *testing.T) {
	move := &clusterpb.VolumeMove{Id: "m", Source: "n1", Target: "n2", Phase: volume.Copying}
	s := storetest.State(t, node("n1"), node("n2"), reportsVolumes("n1", "moved", "removed", "retired"),
		state.CreateVolume(&clusterpb.VolumeSpec{Name: "plain"}, nil),
		state.RemoveVolume("removed"),
		state.StartVolumeMove([]string{"moved"}, move), state.AdvanceVolumeMove(move, volume.Cleaning, ""),
		service("s1", "db"), state.CreateTask(&clusterpb.Task{Id: "t", ServiceId: "s1"}),
		state.ChangeStack(&raftpb.ChangeStack{Name: "shop", Remove: true, Retired: []*clusterpb.ObjectRef{
			{Kind: stack.Service, Id: "s1"}, {Kind: stack.Volume, Id: "retired", Name: "retired"},
		}}))
	if got := state.VolumeOrders(s); !slices.Equal(got, []string{"moved", "removed", "retired"}) {
		t.Errorf("orders for %v", got)
	}
	s = storetest.Apply(t, s, state.CancelVolumeOrders(), state.DeleteTask("t"), state.SweepStack("shop"))
	if got := volumeRecords(s); !slices.Equal(got, []string{"moved", "plain"}) || len(state.VolumeOrders(s)) > 0 {
		t.Errorf("volumes %v, orders for %v", got, state.VolumeOrders(s))
	}
	if holders := state.VolumeHolders(s, "moved"); len(holders) != 1 || holders[0].GetId() != "n1" {
		t.Errorf("the volume is on %v, want the node that reports it", holders)
	}
	if left, ok := state.Stack(s, "shop"); ok {
		t.Errorf("the stack still exists: %v", left)
	}
}
