package scheduler

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// BenchmarkPlan is SwarmKit's benchmark, which assigns a node to every pending task. For comparison, SwarmKit on 2 vCPU
// takes 19.6 s for 1,000 nodes and 100,000 tasks, and 78 s for 5,000 nodes and 100,000 tasks with a constraint.
// SwarmKit's times include its store, so the comparable case here is "apply", which also includes the store. The case
// "preferences" uses every placement option and may take three times as long as the plain case.
func BenchmarkPlan(b *testing.B) {
	preferences := &clusterpb.Placement{
		Constraints: []string{"node.labels.group!=2"},
		Spread:      []string{"node.labels.zone", "node.labels.rack"},
		Tolerations: []string{"old"},
		Affinities:  []string{"node.labels.group==1,weight=2", "service==s0000", "service==s0001,weight=3"},
	}
	for _, size := range []struct {
		nodes, services, tasks int
		requests               string
		placement              *clusterpb.Placement
		apply                  bool
	}{
		{1000, 1, 100_000, "nothing", nil, false},
		{1000, 1000, 100_000, "nothing", nil, false},
		{5000, 100, 100_000, "nothing", nil, false},
		{5000, 100, 100_000, "constraint", &clusterpb.Placement{Constraints: []string{"node.labels.group!=2"}}, false},
		{5000, 100, 100_000, "preferences", preferences, false},
		{1000, 1, 100_000, "nothing", nil, true},
		{5000, 100, 100_000, "constraint", &clusterpb.Placement{Constraints: []string{"node.labels.group!=2"}}, true},
		{100_000, 1, 100_000, "nothing", nil, false},
	} {
		b.Run(fmt.Sprintf("%dnodes/%dservices/%dtasks/%s/apply=%v", size.nodes, size.services, size.tasks, size.requests, size.apply), func(b *testing.B) {
			s := populate(b, size.nodes, size.services, size.tasks, size.placement)
			for b.Loop() {
				changes, _ := plan(s, pendingGroups(s), newCaches(), math.MaxInt, time.Unix(1e9, 0))
				if len(changes) != size.tasks {
					b.Fatalf("%d changes, want %d", len(changes), size.tasks)
				}
				if size.apply {
					apply(b, s, changes)
				}
			}
		})
	}
}

// BenchmarkPreempt fills 5,000 nodes with 100,000 tasks and adds 10,000 higher-priority tasks that
// need one victim each.
func BenchmarkPreempt(b *testing.B) {
	const nodes, low, high = 5000, 100_000, 10_000
	changes := []*raftpb.Change{
		state.PutService(&raftpb.PutService{Id: "low", Spec: &clusterpb.ServiceSpec{Name: "low"}}),
		state.PutService(&raftpb.PutService{Id: "high", Spec: &clusterpb.ServiceSpec{Name: "high", Priority: 1}}),
	}
	for i := range nodes {
		changes = append(changes, state.ObserveNode(&raftpb.ObserveNode{
			Id: fmt.Sprintf("n%05d", i), Description: &clusterpb.NodeDescription{Resources: &clusterpb.Resources{MemoryBytes: low / nodes}},
		}))
	}
	one := reserve(1, 0)
	for i := range low + high {
		t := &clusterpb.Task{Id: fmt.Sprintf("t%06d", i), ServiceId: "high", Slot: uint32(i + 1), Spec: one, Desired: lifecycle.Running}
		if i < low {
			t.ServiceId, t.NodeId = "low", fmt.Sprintf("n%05d", i%nodes)
		}
		changes = append(changes, state.CreateTask(t))
	}
	s := apply(b, populate(b, nodes, 0, 0, nil), changes)
	for b.Loop() {
		if changes, _ := plan(s, pendingGroups(s), newCaches(), math.MaxInt, time.Unix(1e9, 0)); len(changes) != 2*high {
			b.Fatalf("%d changes, want a victim and a reason for each of %d tasks", len(changes), high)
		}
	}
}

func populate(b *testing.B, nodes, services, tasks int, placement *clusterpb.Placement) *state.State {
	b.Helper()
	s := apply(b, state.NewState(), []*raftpb.Change{state.CreateNetwork(&raftpb.CreateNetwork{
		Id: network.Ingress, Spec: &clusterpb.NetworkSpec{Name: network.Ingress}, Subnets: []string{"10.0.0.0/8"},
	})})
	var changes []*raftpb.Change
	for _, a := range placement.GetAffinities() {
		if _, name, ok := strings.Cut(constraint.Condition(a), "service=="); ok {
			changes = append(changes, state.PutService(&raftpb.PutService{Id: name, Spec: &clusterpb.ServiceSpec{Name: name}}))
		}
	}
	for i := range min(nodes, 32254) { // the maximum cluster size
		labels := map[string]string{"group": fmt.Sprint(i % 3), "zone": fmt.Sprint(i % 5), "rack": fmt.Sprint(i % 500)}
		var taints []string
		if i%10 == 0 && len(placement.GetTolerations()) > 0 {
			taints = []string{"old:no-schedule"}
		}
		changes = append(changes, state.PutNode(&raftpb.PutNode{
			Id: fmt.Sprintf("n%05d", i), Spec: &clusterpb.NodeSpec{Labels: labels, Taints: taints},
		}), state.ObserveNode(&raftpb.ObserveNode{
			Id:     fmt.Sprintf("n%05d", i),
			Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_READY},
		}))
	}
	spec := &clusterpb.TaskSpec{Placement: placement}
	for i := range tasks {
		changes = append(changes, state.CreateTask(&clusterpb.Task{
			Id: fmt.Sprintf("t%06d", i), ServiceId: fmt.Sprintf("s%04d", i%services), Slot: uint32(i/services + 1),
			Spec: spec, SpecVersion: 1, Desired: lifecycle.Running,
		}))
	}
	return apply(b, s, changes)
}

func apply(b *testing.B, s *state.State, changes []*raftpb.Change) *state.State {
	b.Helper()
	for len(changes) > 0 {
		n := min(200, len(changes))
		next, out := s.Apply(s.Index+1, &raftpb.Command{ProposedAt: timestamppb.New(time.Unix(1e9, 0)), Changes: changes[:n]})
		if out.Err != nil {
			b.Fatal(out.Err)
		}
		s, changes = next, changes[n:]
	}
	return s
}
