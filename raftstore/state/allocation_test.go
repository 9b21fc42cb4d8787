package state

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// allocationTimes returns the allocation times of every kind of address, after the given commands.
func allocationTimes(t *testing.T, stateFormat uint32, start time.Time, later ...*raftpb.Command) map[string]*timestamppb.Timestamp {
	t.Helper()
	network := func(id, subnet string) *raftpb.Change {
		return CreateNetwork(&raftpb.CreateNetwork{Id: id, Spec: &clusterpb.NetworkSpec{Name: id, Attachable: true}, Subnets: []string{subnet}})
	}
	task := &clusterpb.TaskSpec{Networks: []*clusterpb.AttachmentSpec{{Network: "front"}}}
	first := &raftpb.Command{ProposedAt: timestamppb.New(start), Changes: []*raftpb.Change{
		CreateCluster(&raftpb.CreateCluster{Id: "c", Format: stateFormat}), network("front", "10.1.0.0/24"), network("back", "10.2.0.0/24"),
		PutNode(&raftpb.PutNode{Id: "n", Spec: &clusterpb.NodeSpec{}, Role: clusterpb.NodeRole_NODE_ROLE_WORKER}),
		PutService(&raftpb.PutService{Id: "s", Spec: &clusterpb.ServiceSpec{Name: "web", Task: task}}),
		CreateTask(&clusterpb.Task{Id: "t", ServiceId: "s", Spec: task, Desired: lifecycle.Running}),
		AssignTask("t", "n", []*clusterpb.Attachment{{NetworkId: "front", Addresses: []string{"10.1.0.2"}}}),
		ObserveTask("t", &clusterpb.TaskStatus{State: lifecycle.Running}),
		{Kind: &raftpb.Change_ConnectTask{ConnectTask: &raftpb.ConnectTask{Id: "t", NetworkId: "back"}}},
		PutEndpoint("n", &clusterpb.NodeEndpoint{Id: "e", ContainerId: "c", NetworkId: "front", Names: []string{"c"}}),
		ChangeStack(&raftpb.ChangeStack{Name: "shop", Balancers: []*raftpb.PutBalancer{
			{Id: "b", Spec: &clusterpb.BalancerSpec{Stack: "shop", Name: "b", Network: "front", Ports: []*clusterpb.BalancerPort{{Port: 80, Target: 80}}}},
		}}),
	}}
	s := NewState()
	for _, c := range append([]*raftpb.Command{first}, later...) {
		next, out := s.Apply(s.Index+1, c)
		if out.Err != nil {
			t.Fatal(out.Err)
		}
		s = next
	}
	svc, _ := s.Service("s")
	assigned, _ := s.Task("t")
	n, _ := s.Node("n")
	b, _ := Balancer(s, "b")
	return map[string]*timestamppb.Timestamp{
		"VIP": svc.GetVirtual()[0].GetAllocatedAt(), "balancer": b.GetVirtual().GetAllocatedAt(), "container": n.GetEndpoints()[0].GetAllocatedAt(),
		"task": assigned.GetAssignedAt(), "connected task": assigned.GetAttachments()[1].GetAllocatedAt(),
	}
}

func TestAddressesHaveAllocationTimes(t *testing.T) {
	start := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	renamed := &raftpb.Command{ProposedAt: timestamppb.New(start.Add(time.Hour)), Changes: []*raftpb.Change{
		PutEndpoint("n", &clusterpb.NodeEndpoint{Id: "e", ContainerId: "c", NetworkId: "front", Names: []string{"d"}}),
	}}
	setBack := &raftpb.Command{ProposedAt: timestamppb.New(start.Add(-time.Hour)), Changes: []*raftpb.Change{SetClock()}}
	for command, want := range map[*raftpb.Command]time.Time{renamed: start, setBack: start.Add(-time.Hour)} {
		for kind, at := range allocationTimes(t, format.Seventh, start, command) {
			if !at.AsTime().Equal(want) {
				t.Errorf("%s: allocated at %s, want %s", kind, at.AsTime(), want)
			}
		}
	}
	for kind, at := range allocationTimes(t, format.Sixth, start) {
		if at != nil {
			t.Errorf("%s: has an allocation time in format 6, which an older manager would not store", kind)
		}
	}
}
