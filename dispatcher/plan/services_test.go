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
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// networks returns attachment specs for networks written as NAME or NAME/ALIAS.
func networks(names ...string) (list []*clusterpb.AttachmentSpec) {
	for _, n := range names {
		name, alias, aliased := strings.Cut(n, "/")
		a := &clusterpb.AttachmentSpec{Network: name}
		if aliased {
			a.Aliases = []string{alias}
		}
		list = append(list, a)
	}
	return list
}

// attached returns attachments to the ingress network and to others, written as ID=ADDRESS.
func attached(own string, others ...string) []*clusterpb.Attachment {
	list := storetest.Attached(own)
	for _, o := range others {
		id, addr, _ := strings.Cut(o, "=")
		a := &clusterpb.Attachment{NetworkId: id}
		if addr != "" {
			a.Addresses = []string{addr}
		}
		list = append(list, a)
	}
	return list
}

// serviceText formats a service as NETWORK/ALIAS@VIRTUAL(FORMER)=TASKS.
func serviceText(s *dispatchpb.MeshService) string {
	text := s.GetNetworkId()
	for _, a := range s.GetAliases() {
		text += "/" + a
	}
	for _, a := range s.GetVirtual() {
		text += "@" + a
	}
	for _, a := range s.GetFormer() {
		text += "(" + a + ")"
	}
	var tasks []string
	for _, e := range s.GetEndpoints() {
		tasks = append(tasks, e.GetTaskId()+strings.Join(e.GetAddresses(), ","))
	}
	return text + "=" + strings.Join(tasks, "+")
}

// viewWithVIPs is a view in which services have VIPs.
type viewWithVIPs struct {
	View
	list []*clusterpb.Attachment
}

func (v viewWithVIPs) Service(id string) (*clusterpb.Service, bool) {
	svc, ok := v.View.Service(id)
	if ok {
		svc = proto.CloneOf(svc)
		svc.Virtual = v.list
	}
	return svc, ok
}

// TestMeshServices checks the networks and tasks of service db. It has task a, which runs on n1 in
// network x1.
func TestMeshServices(t *testing.T) {
	unhealthy := &clusterpb.HealthStatus{State: clusterpb.HealthStatus_STATE_UNHEALTHY}
	moved := func(to ...string) func(*world) {
		return func(w *world) {
			db, _ := w.st.Service("db")
			w.apply(edited(db, func(s *clusterpb.ServiceSpec) { s.Task.Networks = networks(to...) }))
		}
	}
	then := func(changes ...*raftpb.Change) func(*world) { return func(w *world) { w.apply(changes...) } }
	tests := map[string]struct {
		spec     []string
		attached []*clusterpb.Attachment
		virtual  []*clusterpb.Attachment
		then     func(*world)
		want     string
	}{
		"name only":                            {[]string{"x1"}, attached("10.0.0.1", "x1=10.1.0.1"), nil, nil, "x1=a10.1.0.1"},
		"with an alias":                        {[]string{"x1/sql"}, attached("10.0.0.1", "x1=10.1.0.1"), nil, nil, "x1/sql=a10.1.0.1"},
		"with a VIP":                           {[]string{"x1"}, attached("10.0.0.1", "x1=10.1.0.1"), attached("", "x1=10.1.0.9")[1:], nil, "x1@10.1.0.9=a10.1.0.1"},
		"in two networks":                      {[]string{"x2", "x1/sql"}, attached("10.0.0.1", "x1=10.1.0.1", "x2=10.2.0.1"), nil, nil, "x1/sql=a10.1.0.1 x2=a10.2.0.1"},
		"IPv6 alone":                           {[]string{"x1"}, attached("fd00::1", "x1=fd01::1"), nil, nil, "x1=afd01::1"},
		"no task in the network":               {[]string{"x1"}, attached("10.0.0.1"), nil, nil, "x1="},
		"a task without an address":            {[]string{"x1"}, attached("10.0.0.1", "x1"), nil, nil, "x1="},
		"only the ingress network":             {nil, attached("10.0.0.1"), nil, nil, ""},
		"unhealthy":                            {[]string{"x1"}, attached("10.0.0.1", "x1=10.1.0.1"), nil, then(state.ObserveTask("a", &clusterpb.TaskStatus{State: lifecycle.Running, Health: unhealthy})), "x1="},
		"stopping task":                        {[]string{"x1"}, attached("10.0.0.1", "x1=10.1.0.1"), nil, then(state.SetDesired("a", lifecycle.Shutdown, "")), "x1="},
		"its node is down":                     {[]string{"x1"}, attached("10.0.0.1", "x1=10.1.0.1"), nil, then(nodeIs("n1", clusterpb.NodeStatus_STATE_DOWN)), "x1="},
		"spec changed networks":                {[]string{"x1/sql"}, attached("10.0.0.1", "x1=10.1.0.1"), nil, moved("x2"), "x1/sql=a10.1.0.1 x2="},
		"spec changed networks, VIP remains":   {[]string{"x1"}, attached("10.0.0.1"), attached("", "x1=10.1.0.9")[1:], moved("x2"), "x1@10.1.0.9= x2="},
		"stopping task, spec changed networks": {[]string{"x1"}, attached("10.0.0.1", "x1=10.1.0.1"), nil, func(w *world) { moved("x2")(w); w.apply(state.SetDesired("a", lifecycle.Shutdown, "")) }, "x1= x2="},
		"removed":                              {[]string{"x1"}, attached("10.0.0.1", "x1=10.1.0.1"), nil, then(state.DeleteService("db")), ""},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			spec := &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "db"}}, Networks: networks(tt.spec...)}
			w := newWorld(t, slices.Concat(addNode("n1"), []*raftpb.Change{
				addNetwork("x1", "10.1.0.0/16", "fd01::/64"), addNetwork("x2", "10.2.0.0/16"),
				state.PutService(&raftpb.PutService{Id: "db", Spec: &clusterpb.ServiceSpec{Name: "db", Task: spec}}),
				state.CreateTask(&clusterpb.Task{Id: "a", ServiceId: "db", Desired: lifecycle.Running, Spec: spec}),
				state.AssignTask("a", "n1", tt.attached), taskIs("a", lifecycle.Running),
			})...)
			if tt.then != nil {
				tt.then(w)
			}
			var got []string
			for _, s := range servicesOf(viewWithVIPs{w.st, tt.virtual}, "db") {
				got = append(got, serviceText(s))
				if s.GetServiceId() != "db" || s.GetName() != "db" {
					t.Errorf("service %v, want db", s)
				}
			}
			if g := strings.Join(got, " "); g != tt.want {
				t.Errorf("%q, want %q", g, tt.want)
			}
		})
	}
}

// TestUnreadyTasks follows a task through its life. Its entry is shown as HOSTNAME[ADDRESSES].
func TestUnreadyTasks(t *testing.T) {
	spec := &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "db"}}, Networks: networks("x1"), Hostname: "db-{{.Task.Slot}}"}
	w := newWorld(t, slices.Concat(addNode("n1"), []*raftpb.Change{
		addNetwork("x1", "10.1.0.0/16"), state.PutService(&raftpb.PutService{Id: "db", Spec: &clusterpb.ServiceSpec{Name: "db", Task: spec}}),
	})...)
	format := func(list []*dispatchpb.ServiceEndpoint) (text string) {
		for _, e := range list {
			text += fmt.Sprint(e.GetHostname(), e.GetAddresses())
		}
		return text
	}
	const reserved, reachable = "db-2[]", "db-2[10.1.0.1]"
	for _, step := range []struct {
		name           string
		change         *raftpb.Change
		ready, unready string
	}{
		{"created", state.CreateTask(&clusterpb.Task{Id: "a", ServiceId: "db", Slot: 2, Desired: lifecycle.Running, Spec: spec}), "", reserved},
		{"assigned", state.AssignTask("a", "n1", attached("10.0.0.1", "x1=10.1.0.1")), "", reachable},
		{"starting", taskIs("a", lifecycle.Starting), "", reachable},
		{"running", taskIs("a", lifecycle.Running), reachable, ""},
		{"not ready", state.ObserveTask("a", &clusterpb.TaskStatus{State: lifecycle.Running, Unready: true}), "", reachable},
		{"its node is down", nodeIs("n1", clusterpb.NodeStatus_STATE_DOWN), "", reserved},
		{"its node is back", nodeIs("n1", clusterpb.NodeStatus_STATE_READY), "", reachable},
		{"failed", taskIs("a", lifecycle.Failed), "", reserved},
		{"replaced", state.SetDesired("a", lifecycle.Shutdown, ""), "", ""},
	} {
		w.apply(step.change)
		s := servicesOf(w.st, "db")[0]
		if ready, unready := format(s.GetEndpoints()), format(s.GetUnready()); ready != step.ready || unready != step.unready {
			t.Errorf("%s: ready %q and unready %q, want %q and %q", step.name, ready, unready, step.ready, step.unready)
		}
	}
}

// TestServicePorts checks the listening ports reported for a service.
func TestServicePorts(t *testing.T) {
	tcp, udp := clusterpb.Port_PROTOCOL_TCP, clusterpb.Port_PROTOCOL_UDP
	got := listeningPorts([]*clusterpb.Port{
		{Protocol: udp, Published: 53, Target: 53},
		{Published: 81, Target: 80},
		{Protocol: tcp, Published: 80, Target: 80},
		{Protocol: tcp, Target: 443, Mode: clusterpb.Port_MODE_HOST},
	})
	var list []string
	for _, p := range got {
		list = append(list, fmt.Sprintf("%d/%d", p.GetProtocol(), p.GetTarget()))
	}
	if g := strings.Join(list, " "); g != "1/80 1/443 2/53" {
		t.Errorf("listens on %q", g)
	}
}

// TestServiceDeltas checks that a node receives only the changes.
func TestServiceDeltas(t *testing.T) {
	spec := func(on ...string) *clusterpb.ServiceSpec {
		return &clusterpb.ServiceSpec{EndpointMode: clusterpb.ServiceSpec_ENDPOINT_MODE_DNSRR, Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "db"}}, Networks: networks(on...)}}
	}
	put := func(id string, on ...string) *raftpb.Change {
		s := spec(on...)
		s.Name = id
		return state.PutService(&raftpb.PutService{Id: id, Spec: s})
	}
	w := newWorld(t, slices.Concat(addNode("n1"), addNode("n2"), []*raftpb.Change{
		addNetwork("x1", "10.1.0.0/16"), addNetwork("x2", "10.2.0.0/16"),
	})...)
	w.send("n1")
	steps := []struct {
		name   string
		change func() []*raftpb.Change
		want   string
	}{
		{"services", func() []*raftpb.Change { return []*raftpb.Change{put("db", "x1", "x2"), put("web", "x2")} }, "db x1=, db x2=, web x2="},
		{"an endpoint in one of two networks", func() []*raftpb.Change {
			return []*raftpb.Change{
				state.CreateTask(&clusterpb.Task{Id: "a", ServiceId: "db", Desired: lifecycle.Running, Spec: spec("x1").GetTask()}),
				state.AssignTask("a", "n2", attached("10.0.0.1", "x1=10.1.0.1")), taskIs("a", lifecycle.Running),
			}
		}, "db x1=a10.1.0.1"},
		{"a report that changes nothing", func() []*raftpb.Change {
			return []*raftpb.Change{state.ObserveTask("a", &clusterpb.TaskStatus{State: lifecycle.Running, Message: "hm"})}
		}, ""},
		{"network removed", func() []*raftpb.Change {
			db, _ := w.st.Service("db")
			return []*raftpb.Change{edited(db, func(s *clusterpb.ServiceSpec) { s.Task.Networks = networks("x1") })}
		}, "-db x2"},
		{"service removed", func() []*raftpb.Change { return []*raftpb.Change{state.DeleteService("web")} }, "-web x2"},
	}
	for _, s := range steps {
		w.apply(s.change()...)
		a := w.send("n1")
		var got []string
		for _, m := range a.GetServices() {
			got = append(got, m.GetServiceId()+" "+serviceText(m))
		}
		for _, m := range a.GetGoneServices() {
			got = append(got, "-"+m.GetServiceId()+" "+m.GetNetworkId())
		}
		if g := strings.Join(got, ", "); g != s.want {
			t.Errorf("%s: sent %q, want %q", s.name, g, s.want)
		}
	}
}
