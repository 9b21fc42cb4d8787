package worker

import (
	"slices"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/worker/state"
	"github.com/muster/muster/worker/task"
)

// TestRoutedPorts checks that a route's port opens as early as possible, and closes only with its task.
func TestRoutedPorts(t *testing.T) {
	assigned := func(id, service string) []*dispatchpb.TaskAssignment {
		return []*dispatchpb.TaskAssignment{{Task: &clusterpb.Task{Id: id, ServiceId: service}}}
	}
	host := func(name string, r *dispatchpb.MeshRoute) []*dispatchpb.MeshHost {
		return []*dispatchpb.MeshHost{{Name: name, Routes: []*dispatchpb.MeshRoute{r}}}
	}
	selected := []*dispatchpb.MeshEndpoint{{TaskId: "pod", Target: 8080}, {TaskId: "remote", Target: 8080}}
	starting := []*dispatchpb.MeshService{{
		ServiceId: "balancer", Balancer: &dispatchpb.MeshBalancer{Ports: []*dispatchpb.MeshBalancerPort{{Port: 90}, {Port: 80}}},
		Unready: []*dispatchpb.ServiceEndpoint{{TaskId: "new", Targets: []uint32{9090, 8081}}},
	}}
	h := restoreDesired("n1", &state.Saved{})
	for i, step := range []struct {
		delta *dispatchpb.Assignments
		want  map[string]uint16
	}{
		{&dispatchpb.Assignments{Full: true, Hosts: host("a.test", &dispatchpb.MeshRoute{ServiceId: "web", Route: &clusterpb.Route{Port: 80}})}, nil},
		{&dispatchpb.Assignments{Tasks: slices.Concat(assigned("web1", "web"), assigned("pod", "api"))}, map[string]uint16{"web1": 80}},
		{&dispatchpb.Assignments{Hosts: host("b.test", &dispatchpb.MeshRoute{ServiceId: "balancer", Endpoints: selected})}, map[string]uint16{"web1": 80, "pod": 8080}},
		{
			&dispatchpb.Assignments{Tasks: assigned("new", "api"), Services: starting, Hosts: host("b.test", &dispatchpb.MeshRoute{ServiceId: "balancer", Route: &clusterpb.Route{Port: 80}})},
			map[string]uint16{"web1": 80, "pod": 8080, "new": 8081},
		},
		{&dispatchpb.Assignments{GoneTasks: []string{"new"}}, map[string]uint16{"web1": 80, "pod": 8080}},
		{&dispatchpb.Assignments{GoneHosts: []string{"a.test", "b.test"}}, map[string]uint16{"web1": 80, "pod": 8080}},
		{&dispatchpb.Assignments{GoneTasks: []string{"web1"}}, map[string]uint16{"pod": 8080}},
	} {
		var err error
		if h, _, err = h.apply(step.delta); err != nil || len(h.routed) != len(step.want) {
			t.Fatalf("step %d: the routed ports are %v, want %v: %v", i, h.routed, step.want, err)
		}
		for id, want := range step.want {
			if got := h.routed[id]; len(got) != 1 || got[0].Port != want {
				t.Errorf("step %d: task %s has the ports %v, want %d", i, id, got, want)
			}
			if got := awaitedPorts(h, h.tasks[id].GetTask()); !slices.Contains(got, want) {
				t.Errorf("step %d: task %s is ready once it listens on one of %v, want %d", i, id, got, want)
			}
		}
	}
	if got := notServing(h, map[string]task.Snapshot{"pod": {}, "unrouted": {}}); h.hosts.Len() != 0 || !slices.Equal(got, []string{"pod"}) {
		t.Errorf("%d hosts remain, and the excluded tasks are %v", h.hosts.Len(), got)
	}
}

func TestRoutesAreCountedByScheme(t *testing.T) {
	host := func(name string, tls clusterpb.Route_Tls) []*dispatchpb.MeshHost {
		return []*dispatchpb.MeshHost{{Name: name, Routes: []*dispatchpb.MeshRoute{{Barrier: true}, {Route: &clusterpb.Route{Tls: tls}}}}}
	}
	h := restoreDesired("n1", &state.Saved{})
	for i, step := range []struct {
		delta *dispatchpb.Assignments
		want  routeCounts
	}{
		{&dispatchpb.Assignments{Full: true, Hosts: host("a.test", clusterpb.Route_TLS_OFF)}, routeCounts{plain: 1}},
		{&dispatchpb.Assignments{Hosts: host("b.test", clusterpb.Route_TLS_UNSPECIFIED)}, routeCounts{plain: 1, secure: 1}},
		{&dispatchpb.Assignments{Hosts: host("a.test", clusterpb.Route_TLS_INTERNAL)}, routeCounts{secure: 2}},
		{&dispatchpb.Assignments{GoneHosts: []string{"b.test"}}, routeCounts{secure: 1}},
		{&dispatchpb.Assignments{Full: true}, routeCounts{}},
	} {
		var err error
		if h, _, err = h.apply(step.delta); err != nil || h.routeCounts != step.want {
			t.Fatalf("step %d: got %+v, want %+v: %v", i, h.routeCounts, step.want, err)
		}
	}
}
