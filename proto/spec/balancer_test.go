package spec

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/port"
)

func TestValidateBalancer(t *testing.T) {
	type b = *clusterpb.BalancerSpec
	for want, edit := range map[string]func(b){
		"":                      func(b) {},
		"balancer name":         func(s b) { s.Name = "Web" },
		"stack name":            func(s b) { s.Stack = "" },
		"has no addresses":      func(s b) { s.Network = "host" },
		"label key":             func(s b) { s.Selector = &clusterpb.Selector{Requirements: []*clusterpb.Requirement{{}}} },
		"external name \"a b\"": func(s b) { s.ExternalName = "a b" },
		"has no virtual IP":     func(s b) { s.Headless = true },
		"listed twice":          func(s b) { s.Ports[1].Port = 80 },
		"two ports are named":   func(s b) { s.Ports[1].Name = "http" },
		"use 1 to 65535":        func(s b) { s.Ports[0].Target = 65536 },
		"by number or by name":  func(s b) { s.Ports[1].Target = 1 },
		"published port 70000":  func(s b) { s.Ports[0].Published[0].Port = 70000 },
		"allowed clients":       func(s b) { s.Ports[0].Published[0].Allow = []string{"10.0.0.1/8"} },
	} {
		s := &clusterpb.BalancerSpec{Stack: "shop", Name: "web", Network: "pods", Ports: []*clusterpb.BalancerPort{
			{Name: "http", Port: 80, Target: 8080, Published: []*clusterpb.PublishedPort{{}}}, {Name: "admin", Port: 81, TargetName: "admin"},
		}}
		edit(s)
		if err := ValidateBalancer(s); (want == "") != (err == nil) || err != nil && (!errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), want)) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// TestIsolatedService checks the allow list entries that only a Kubernetes NetworkPolicy produces.
func TestIsolatedService(t *testing.T) {
	first := &clusterpb.Selector{Requirements: []*clusterpb.Requirement{{Key: "index", Values: []string{"0"}}}}
	c := &clusterpb.Caller{Tasks: &clusterpb.TaskSelector{Labels: first}, Protocol: clusterpb.Port_PROTOCOL_TCP, Port: 80, EndPort: 90}
	s := &clusterpb.ServiceSpec{
		Name: "db", Isolated: true, AllowFrom: []*clusterpb.Caller{c}, Task: &clusterpb.TaskSpec{Networks: []*clusterpb.AttachmentSpec{{Network: "pods"}}},
	}
	if err, text := validateCallers(s), CallerText(c); err != nil || text != "tasks(*/index=0):80-90/tcp" {
		t.Errorf("%s: %v", text, err)
	}
	admits := func(slot, to uint32) bool {
		client := &clusterpb.Task{Slot: slot, Spec: &clusterpb.TaskSpec{Labels: map[string]string{"index": "{{.Task.Ordinal}}"}}}
		return Admits(s, nil, "db", nil, port.TCP(to)) || AdmitsTask(s, s, client, port.TCP(to))
	}
	if !admits(1, 90) || admits(1, 91) || admits(2, 80) {
		t.Error("the policy must admit only the first task, on ports 80 to 90")
	}
	if c.EndPort = 79; !errdefs.IsInvalidArgument(validateCallers(s)) {
		t.Error("a reversed range is accepted")
	}
	if c.EndPort, c.From = 0, "web"; !errdefs.IsInvalidArgument(validateCallers(s)) {
		t.Error("an entry with a name and a selector is accepted")
	}
}
