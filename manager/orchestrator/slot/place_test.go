package slot

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// nodes looks up the nodes "up", "down", "leaving" (drained), "stopping" (host shutting down),
// "unseen" (status unknown) and "paused". No other node exists.
func nodes(id string) (*clusterpb.Node, bool) {
	all := map[string]*clusterpb.Node{
		"up":       {Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_READY}},
		"down":     {Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_DOWN}},
		"unseen":   {Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_UNKNOWN}},
		"leaving":  {Spec: &clusterpb.NodeSpec{Availability: clusterpb.NodeSpec_AVAILABILITY_DRAIN}},
		"stopping": {},
		"paused":   {Spec: &clusterpb.NodeSpec{Availability: clusterpb.NodeSpec_AVAILABILITY_PAUSE}},
	}
	n, ok := all[id]
	if ok {
		n.Id, n.Description = id, &clusterpb.NodeDescription{Hostname: "node3", Stopping: id == "stopping"}
	}
	return n, ok
}

func TestWhyATaskLeavesItsNode(t *testing.T) {
	tests := map[string]struct{ node, lost, drained string }{
		"unassigned":            {"", "", ""},
		"node is ready":         {"up", "", ""},
		"node is down":          {"down", "its node is down", ""},
		"node was removed":      {"gone", "its node was removed", ""},
		"node is drained":       {"leaving", "", "its node is being drained"},
		"node is shutting down": {"stopping", "", "its node is shutting down"},
		"node is paused":        {"paused", "", ""},
		// A new leader has no node status at first, and must not move every task.
		"node status is unknown": {"unseen", "", ""},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			task := &clusterpb.Task{NodeId: tt.node}
			if got := Lost(task, nodes); got != tt.lost {
				t.Errorf("lost: %q, want %q", got, tt.lost)
			}
			if got := Drained(task, nodes); got != tt.drained {
				t.Errorf("drained: %q, want %q", got, tt.drained)
			}
		})
	}
}

// TestExpelled covers a task whose own spec tolerates the taint. During a rollout, the task must stay until the
// rollout reaches its slot.
func TestExpelled(t *testing.T) {
	tainted := func(string) (*clusterpb.Node, bool) {
		return &clusterpb.Node{Spec: &clusterpb.NodeSpec{Taints: []string{"gpu:no-schedule", "old=1:no-execute"}}}, true
	}
	const gone = "its node has the taint old=1:no-execute"
	for name, tt := range map[string]struct {
		service, task []string
		update        clusterpb.UpdateStatus_State
		want          string
	}{
		"no toleration":                             {nil, nil, 0, gone},
		"service tolerates the taint":               {[]string{"old"}, nil, 0, ""},
		"only the task's spec tolerates it":         {nil, []string{"old"}, 0, gone},
		"task's spec tolerates it during a rollout": {nil, []string{"old"}, clusterpb.UpdateStatus_STATE_UPDATING, ""},
		"no toleration during a rollout":            {nil, nil, clusterpb.UpdateStatus_STATE_UPDATING, gone},
		"no-schedule taint does not evict":          {[]string{"old=1"}, nil, 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			svc := web(&clusterpb.UpdateStatus{State: tt.update}, 0)
			svc.Spec.Task.Placement = &clusterpb.Placement{Tolerations: tt.service}
			task := &clusterpb.Task{NodeId: "a", Spec: &clusterpb.TaskSpec{Placement: &clusterpb.Placement{Tolerations: tt.task}}}
			if got := Expelled(task, svc, tainted); got != tt.want {
				t.Errorf("%q, want %q", got, tt.want)
			}
		})
	}
	if got := Expelled(&clusterpb.Task{}, web(nil, 0), nodes); got != "" {
		t.Errorf("a task without a node is evicted: %s", got)
	}
}

func TestStopped(t *testing.T) {
	tests := map[string]struct {
		task string
		want bool
	}{
		"running":                       {"1:running@up", false},
		"stop requested, still running": {"1:running@up!", false},
		"its node is drained":           {"1:running@leaving", false},
		"failed":                        {"1:failed@up", true},
		"shut down":                     {"1:shutdown@up!", true},
		"never assigned":                {"1:pending", true},
		"its node is down":              {"1:running@down", true},
		"its node was removed":          {"1:running@gone", true},
		"prepared and may have started": {"1:ready@up", false},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if got := Stopped(parse(t, tt.task)[0], nodes); got != tt.want {
				t.Errorf("%t, want %t", got, tt.want)
			}
		})
	}
}

func TestFits(t *testing.T) {
	n := &clusterpb.Node{
		Spec: &clusterpb.NodeSpec{Labels: map[string]string{"zone": "x"}},
		Description: &clusterpb.NodeDescription{
			Platform: &clusterpb.Platform{Os: "linux", Architecture: "x86_64"},
		},
	}
	on := func(os, arch string) *clusterpb.Platform { return &clusterpb.Platform{Os: os, Architecture: arch} }
	exists := func(platforms ...*clusterpb.Platform) []*clusterpb.ResolvedImage {
		return []*clusterpb.ResolvedImage{{Image: "web", Platforms: platforms}}
	}
	tests := map[string]struct {
		constraints []string
		platforms   []*clusterpb.Platform
		want        bool
	}{
		"no requirements":                               {nil, nil, true},
		"a constraint that is met":                      {[]string{"node.labels.zone==x"}, nil, true},
		"one of two constraints is not met":             {[]string{"node.labels.zone==x", "node.labels.zone!=x"}, nil, false},
		"invalid constraint":                            {[]string{"node.labels.zone=?"}, nil, false},
		"matching platform":                             {nil, []*clusterpb.Platform{on("linux", "amd64")}, true},
		"one of the platforms":                          {nil, []*clusterpb.Platform{on("linux", "arm64"), on("linux", "amd64")}, true},
		"another architecture":                          {nil, []*clusterpb.Platform{on("linux", "arm64")}, false},
		"different OS":                                  {nil, []*clusterpb.Platform{on("windows", "amd64")}, false},
		"any architecture":                              {nil, []*clusterpb.Platform{on("linux", "")}, true},
		"any OS":                                        {nil, []*clusterpb.Platform{on("", "amd64")}, true},
		"constraint met, platform not":                  {[]string{"node.labels.zone==x"}, []*clusterpb.Platform{on("linux", "arm64")}, false},
		"platform met, constraint not":                  {[]string{"node.labels.zone==y"}, []*clusterpb.Platform{on("linux", "amd64")}, false},
		"OS and architecture match different platforms": {nil, []*clusterpb.Platform{on("linux", "arm64"), on("windows", "amd64")}, false},
		"architecture alias":                            {nil, []*clusterpb.Platform{on("linux", "x86_64")}, true},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if got := Fits(&clusterpb.Placement{Constraints: tt.constraints}, exists(tt.platforms...), n); got != tt.want {
				t.Errorf("%t, want %t", got, tt.want)
			}
		})
	}
	if RunsOn(append(exists(on("linux", "amd64")), exists(on("linux", "arm64"))...), n) {
		t.Error("RunsOn = true although one of two images does not support the node's platform")
	}
	if !Fits(nil, nil, n) {
		t.Error("without a placement the node does not fit")
	}
	if RunsOn(exists(on("linux", "amd64")), &clusterpb.Node{}) {
		t.Error("RunsOn(linux/amd64) = true for a node that has not reported its platform")
	}
}

// A task that exited without a stop request keeps the node it ran on. Lost depends only on the
// node, not on the task's state.
func TestLostIgnoresTaskState(t *testing.T) {
	task := &clusterpb.Task{NodeId: "down", Status: &clusterpb.TaskStatus{State: lifecycle.Failed}}
	if Lost(task, nodes) == "" {
		t.Error("Lost is empty for an exited task on a down node, want a reason")
	}
}
