package plan

import (
	"fmt"
	"slices"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

const benchNodes, benchTasks, benchServices = 1000, 30, 300

// benchWorld is 1,000 nodes with 30 running tasks each, of 300 services.
func benchWorld(b *testing.B) *world {
	b.Helper()
	w := newWorld(b)
	w.plan = nil // built once, at the end
	for s := range benchServices {
		w.apply(addService(fmt.Sprint("s", s), uint32(10000+s)))
	}
	for n := range benchNodes {
		id := fmt.Sprintf("n%04d", n)
		changes := addNode(id)
		for k := range benchTasks {
			i := n*benchTasks + k
			t, s := fmt.Sprintf("t%05d", i), i%benchServices
			changes = append(changes, addTask(t, fmt.Sprint("s", s), uint32(10000+s)),
				state.AssignTask(t, id, storetest.Attached(fmt.Sprintf("10.%d.%d.%d", i>>16, i>>8&255, i&255))), taskIs(t, lifecycle.Running))
		}
		w.apply(changes...)
	}
	w.plan = First(w.st, w.st.Index)
	return w
}

// BenchmarkFanOut measures the cost of a mesh change: one task turns unhealthy and healthy again,
// and all 1,000 nodes are updated.
func BenchmarkFanOut(b *testing.B) {
	w := benchWorld(b)
	bases := make([]*Set, benchNodes)
	for i := range bases {
		bases[i] = w.plan.Set(fmt.Sprintf("n%04d", i))
	}
	unhealthy := []*raftpb.Change{
		state.ObserveTask("t00000", &clusterpb.TaskStatus{State: lifecycle.Running, Health: &clusterpb.HealthStatus{State: clusterpb.HealthStatus_STATE_UNHEALTHY}}),
		state.ObserveTask("t00000", &clusterpb.TaskStatus{State: lifecycle.Running}),
	}
	b.ResetTimer()
	for i := range b.N {
		w.apply(unhealthy[i%2])
		for n := range bases {
			next := w.plan.Refresh(bases[n])
			if n == 0 {
				next = w.plan.Set(bases[n].nodeID)
			}
			a, changed := next.Since(bases[n])
			if !changed || len(a.GetPorts()) != 1 {
				b.Fatalf("node %d was sent %v", n, text(a))
			}
			bases[n] = next
		}
	}
}

// BenchmarkQuietReport measures the most frequent change, a task report that does not affect the
// mesh.
func BenchmarkQuietReport(b *testing.B) {
	w := benchWorld(b)
	b.ResetTimer()
	for i := range b.N {
		w.apply(state.ObserveTask("t00000", &clusterpb.TaskStatus{State: lifecycle.Running, Message: fmt.Sprint(i)}))
	}
}

// BenchmarkFullSets measures building a full set for every node, as after a leader change.
func BenchmarkFullSets(b *testing.B) {
	w := benchWorld(b)
	b.ResetTimer()
	for range b.N {
		for n := range benchNodes {
			w.plan.Set(fmt.Sprintf("n%04d", n)).Full()
		}
	}
}

// BenchmarkOneEndpointOfMany measures updating another node when one task turns unhealthy and
// healthy again. The network has 10,000 services of three tasks on three nodes.
func BenchmarkOneEndpointOfMany(b *testing.B) {
	w := newWorld(b, slices.Concat(addNode("n0"), addNode("n1"), addNode("n2"), []*raftpb.Change{addNetwork("x1", "10.1.0.0/16")})...)
	w.plan = nil
	spec := &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "web"}}, Networks: networks("x1")}
	for s := range 10_000 {
		service := fmt.Sprint("s", s)
		changes := []*raftpb.Change{state.PutService(&raftpb.PutService{Id: service, Spec: &clusterpb.ServiceSpec{Name: service, Task: spec}})}
		for k := range 3 {
			i := s*3 + k
			id, host := fmt.Sprint("t", i), fmt.Sprintf("%d.%d", i>>8, i&255)
			changes = append(changes,
				state.CreateTask(&clusterpb.Task{Id: id, ServiceId: service, Desired: lifecycle.Running, Spec: spec}),
				state.AssignTask(id, fmt.Sprint("n", k), attached("10.0."+host, "x1=10.1."+host)), taskIs(id, lifecycle.Running))
		}
		w.apply(changes...)
	}
	w.plan = First(w.st, w.st.Index)
	base := w.plan.Set("n1")
	unhealthy := &clusterpb.HealthStatus{State: clusterpb.HealthStatus_STATE_UNHEALTHY}
	for i := 0; b.Loop(); i++ {
		w.apply(state.ObserveTask("t0", &clusterpb.TaskStatus{State: lifecycle.Running, Health: []*clusterpb.HealthStatus{unhealthy, nil}[i%2]}))
		next := w.plan.Refresh(base)
		if a, _ := next.Since(base); len(a.GetServices()) != 1 {
			b.Fatalf("sent %v", text(a))
		}
		base = next
	}
}
