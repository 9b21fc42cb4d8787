package plan

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

func appIs(value string) *clusterpb.Selector {
	return &clusterpb.Selector{Requirements: []*clusterpb.Requirement{{Key: "app", Values: []string{value}}}}
}

// addPod adds a service with one task of the same name, on n1. The task has the label app=web, the host number n and
// the named port http=8000+n.
func addPod(name, stackName string, n int) []*raftpb.Change {
	task := &clusterpb.TaskSpec{
		Networks: networks("pods"), Labels: map[string]string{"app": "web"}, Hostname: name, Subdomain: "web",
		NamedPorts: []*clusterpb.NamedPort{{Name: "http", Port: uint32(8000 + n)}},
	}
	return []*raftpb.Change{
		state.PutService(&raftpb.PutService{Id: name, Spec: &clusterpb.ServiceSpec{
			Name: name, Labels: map[string]string{stack.Label: stackName}, EndpointMode: clusterpb.ServiceSpec_ENDPOINT_MODE_DNSRR, Task: task,
		}}),
		state.CreateTask(&clusterpb.Task{Id: name, ServiceId: name, Desired: lifecycle.Running, Spec: task}),
		state.AssignTask(name, "n1", []*clusterpb.Attachment{
			{NetworkId: "ingress", Addresses: []string{fmt.Sprint("10.0.0.", n)}}, {NetworkId: "pods", Addresses: []string{fmt.Sprint("10.1.0.", n)}},
		}),
	}
}

// selectionText formats the balancers, published ports and policies that a message changes.
func selectionText(a *dispatchpb.Assignments) string {
	var words []string
	for _, s := range a.GetServices() {
		if s.GetIsolated() {
			words = append(words, "callers")
			for _, c := range s.GetCallers() {
				words = append(words, fmt.Sprint(c.GetPrefixes(), c.GetPort(), c.GetEndPort()))
			}
		}
		if s.GetBalancer() == nil {
			continue
		}
		words = append(words, "vip")
		for _, e := range s.GetEndpoints() {
			words = append(words, fmt.Sprint(e.GetHostname(), e.GetAddresses(), e.GetTargets()))
		}
		for _, e := range s.GetUnready() {
			words = append(words, "-"+e.GetTaskId())
		}
	}
	for _, p := range a.GetPorts() {
		words = append(words, fmt.Sprint(p.GetPublished()))
		for _, e := range p.GetEndpoints() {
			words = append(words, fmt.Sprint(e.GetAddresses(), e.GetTarget()))
		}
	}
	return strings.Join(words, " ")
}

// TestSelection follows a balancer and a policy that select tasks by label. After each step, the incremental plan must
// equal a new one.
func TestSelection(t *testing.T) {
	w := newWorld(t, slices.Concat(addNode("n1"), addNode("n2"), []*raftpb.Change{addNetwork("pods", "10.1.0.0/24")}, addPod("a", "shop", 2))...)
	w.send("n2")
	step := func(name, want string, changes ...*raftpb.Change) {
		t.Helper()
		w.apply(changes...)
		if got := selectionText(w.send("n2")); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
		if got, fresh := w.plan.Set("n2").Full(), First(w.st, w.st.Index).Set("n2").Full(); !proto.Equal(got, fresh) {
			t.Fatalf("%s: the plan is\n%v\nwant\n%v", name, got, fresh)
		}
	}
	balancer := func(unready bool) *raftpb.Change {
		record, _ := state.Stack(w.st, "shop")
		return state.ChangeStack(&raftpb.ChangeStack{Name: "shop", Version: record.GetVersion(), Balancers: []*raftpb.PutBalancer{{Id: "lb", Spec: &clusterpb.BalancerSpec{
			Stack: "shop", Name: "web", Network: "pods", Selector: appIs("web"), IncludeUnready: unready,
			Ports: []*clusterpb.BalancerPort{{Port: 80, TargetName: "http", Published: []*clusterpb.PublishedPort{{Port: 30080}}}, {Port: 81, TargetName: "none"}},
		}}}})
	}
	edit := func(id string, f func(*clusterpb.ServiceSpec)) *raftpb.Change {
		svc, _ := w.st.Service(id)
		return edited(svc, f)
	}
	const a, b = "a[10.1.0.2] [8002 0]", "b[10.1.0.3] [8003 0]"
	step("a balancer for an existing task", "vip -a 30080", balancer(false))
	step("the task runs", "vip "+a+" 30080 [10.0.0.2] 8002", taskIs("a", lifecycle.Running))
	step("a task of another stack", "", append(addPod("x", "blog", 9), taskIs("x", lifecycle.Running))...)
	step("a policy", "callers [10.1.0.2/32] 80 90", edit("x", func(s *clusterpb.ServiceSpec) {
		s.Isolated, s.AllowFrom = true, []*clusterpb.Caller{{Tasks: &clusterpb.TaskSelector{Stack: "shop", Labels: appIs("web")}, Port: 80, EndPort: 90}}
	}))
	step("a second service", "vip "+a+" -b callers [10.1.0.2/32 10.1.0.3/32] 80 90", addPod("b", "shop", 3)...)
	step("unready tasks", "vip "+a+" "+b+" 30080 [10.0.0.2] 8002 [10.0.0.3] 8003", balancer(true))
	step("a task leaves before it stops", "vip "+b+" -a 30080 [10.0.0.3] 8003", state.SetDesired("a", lifecycle.Shutdown, ""))
	step("it has stopped", "vip "+b+" callers [10.1.0.3/32] 80 90", taskIs("a", lifecycle.Shutdown))
	step("another label", "vip callers 30080", edit("b", func(s *clusterpb.ServiceSpec) { s.TaskLabels = map[string]string{"app": "db"} }))
	step("the first label", "vip "+b+" callers [10.1.0.3/32] 80 90 30080 [10.0.0.3] 8003", edit("b", func(s *clusterpb.ServiceSpec) { s.TaskLabels = nil }))
	step("the node is down", "vip -b callers [10.1.0.3/32] 80 90 30080", nodeIs("n1", clusterpb.NodeStatus_STATE_DOWN))
	step("the service is removed", "vip callers", state.DeleteService("b"))
	record, _ := state.Stack(w.st, "shop")
	step("the stack is removed", "", state.ChangeStack(&raftpb.ChangeStack{Name: "shop", Version: record.GetVersion(), Remove: true}))
	if n := w.received["n2"]; len(n.ports) > 0 || n.services[[2]string{"lb", "pods"}] != nil {
		t.Errorf("the node still has %v and %v", n.ports, n.services)
	}
}
