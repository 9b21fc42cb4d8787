package slot

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// A task is out of date when it differs from its service's current spec. A different version alone
// is not enough.
func TestOutOfDate(t *testing.T) {
	zone := func(z string) *clusterpb.Placement {
		return &clusterpb.Placement{Constraints: []string{"node.labels.zone==" + z}}
	}
	in := func(z string) *clusterpb.Task {
		task := ofVersion(2)
		task.SpecVersion, task.NodeId, task.Spec.Placement = 1, "inX", zone(z)
		return task
	}
	changed := func(task *clusterpb.Task, f func(*clusterpb.Task)) *clusterpb.Task {
		f(task)
		return task
	}
	tests := map[string]struct {
		placement *clusterpb.Placement // the service's current placement
		task      *clusterpb.Task
		want      bool
	}{
		"current version":                       {nil, ofVersion(2), false},
		"other version, different image":        {nil, ofVersion(1), true},
		"other version, same content":           {nil, changed(ofVersion(2), func(t *clusterpb.Task) { t.SpecVersion = 1 }), false},
		"later version, same content":           {nil, changed(ofVersion(2), func(t *clusterpb.Task) { t.SpecVersion = 9 }), false},
		"other ports":                           {nil, changed(ofVersion(2), func(t *clusterpb.Task) { t.SpecVersion, t.Ports[0].Published = 1, 8080 }), true},
		"fewer ports":                           {nil, changed(ofVersion(2), func(t *clusterpb.Task) { t.SpecVersion, t.Ports = 1, nil }), true},
		"new placement matches the node":        {zone("x"), in("y"), false},
		"new placement excludes the node":       {zone("y"), in("x"), true},
		"no longer tolerating its node's taint": {nil, changed(in("x"), func(t *clusterpb.Task) { t.NodeId = "tainted" }), true},
		"tolerating its node's taint":           {&clusterpb.Placement{Tolerations: []string{"old"}}, changed(in("x"), func(t *clusterpb.Task) { t.NodeId = "tainted" }), false},
		"the same placement":                    {zone("y"), in("y"), false}, // a rollout does not move this task
		"another placement, and no node yet":    {zone("x"), changed(in("y"), func(t *clusterpb.Task) { t.NodeId = "" }), true},
		"another placement, and its node gone":  {zone("x"), changed(in("y"), func(t *clusterpb.Task) { t.NodeId = "gone" }), true},
		"another placement and another image":   {zone("x"), changed(in("y"), func(t *clusterpb.Task) { t.Spec.Containers[0].Image = "v1" }), true},
		"tag has a new digest":                  {nil, changed(ofVersion(2), func(t *clusterpb.Task) { t.SpecVersion, t.Images = 1, content("old") }), true},
		"created before a restart":              {nil, changed(ofVersion(2), func(t *clusterpb.Task) { t.SpecVersion, t.Restarts = 1, 2 }), true},
		"a canary of an earlier rollout":        {nil, changed(ofVersion(2), func(t *clusterpb.Task) { t.SpecVersion, t.Canary = 1, true }), true},
		"a canary of this rollout":              {nil, changed(ofVersion(2), func(t *clusterpb.Task) { t.Canary = true }), false},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			svc := web(nil, 0)
			svc.Spec.Task.Placement = tt.placement
			dates := NewDates(svc, func(id string) (*clusterpb.Node, bool) {
				n := &clusterpb.Node{Spec: &clusterpb.NodeSpec{Labels: map[string]string{"zone": "x"}}}
				if id == "tainted" {
					n.Spec.Taints = []string{"old:no-execute"}
				}
				return n, id != "" && id != "gone"
			})
			for range 2 { // the second result is cached
				if got := dates.OutOfDate(tt.task); got != tt.want {
					t.Errorf("%t, want %t", got, tt.want)
				}
			}
		})
	}
}

// The cached result for a spec version applies to all tasks of that version, but each task's node is still checked.
func TestOutOfDateChecksEachTasksNode(t *testing.T) {
	svc := web(nil, 0)
	svc.Spec.Task.Placement = &clusterpb.Placement{Constraints: []string{"node.labels.zone==x"}}
	dates := NewDates(svc, func(id string) (*clusterpb.Node, bool) {
		return &clusterpb.Node{Spec: &clusterpb.NodeSpec{Labels: map[string]string{"zone": id}}}, true
	})
	for node, want := range map[string]bool{"x": false, "y": true} {
		task := ofVersion(2)
		task.SpecVersion, task.NodeId = 1, node
		if got := dates.OutOfDate(task); got != want {
			t.Errorf("on a node in %s: %t, want %t", node, got, want)
		}
	}
	if svc.GetSpec().GetTask().GetPlacement() == nil {
		t.Error("the comparison cleared the service's placement")
	}
}

func TestLiveFileNeverOutdatesATask(t *testing.T) {
	for _, live := range []*clusterpb.LiveFile{nil, {}} {
		svc, task := web(nil, 0), ofVersion(2)
		svc.Files = []*clusterpb.ResolvedFile{{FileId: "f", Revision: 2, Live: live}}
		task.SpecVersion, task.Files = 1, []*clusterpb.ResolvedFile{{FileId: "f", Revision: 1}}
		if got := NewDates(svc, nil).OutOfDate(task); got != (live == nil) {
			t.Errorf("live is %t, and out of date is %t", live != nil, got)
		}
	}
}

func TestHostPorts(t *testing.T) {
	host, ingress := clusterpb.Port_MODE_HOST, clusterpb.Port_MODE_INGRESS
	tests := map[string]struct {
		ports []*clusterpb.Port
		want  bool
	}{
		"none":                             {nil, false},
		"ingress port":                     {[]*clusterpb.Port{{Target: 80, Published: 8080, Mode: ingress}}, false},
		"ingress port and fixed host port": {[]*clusterpb.Port{{Target: 80, Published: 8080, Mode: ingress}, {Target: 81, Published: 8081, Mode: host}}, true},
		"dynamic host port":                {[]*clusterpb.Port{{Target: 80, Mode: host}}, false},
		"fixed host port":                  {[]*clusterpb.Port{{Target: 80, Published: 80, Mode: host}}, true},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if got := HostPorts(tt.ports); got != tt.want {
				t.Errorf("%t, want %t", got, tt.want)
			}
		})
	}
}
