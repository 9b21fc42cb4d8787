package dependency

import (
	"iter"
	"slices"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
)

// fakeCluster is a cluster of one service with one task on one node.
type fakeCluster struct {
	svc  *clusterpb.Service
	task *clusterpb.Task
	node *clusterpb.Node
}

func (c fakeCluster) ServiceByName(string) (*clusterpb.Service, bool) { return c.svc, true }

func (c fakeCluster) TasksOf(string) iter.Seq[*clusterpb.Task] {
	return slices.Values([]*clusterpb.Task{c.task})
}

func (c fakeCluster) Node(string) (*clusterpb.Node, bool) { return c.node, true }

func TestUnmet(t *testing.T) {
	const up, down = clusterpb.NodeStatus_STATE_READY, clusterpb.NodeStatus_STATE_DOWN
	for name, tt := range map[string]struct {
		desired, observed clusterpb.TaskState
		pid               uint32 // of the main container
		node              clusterpb.NodeStatus_State
		run               clusterpb.JobRun_State
		met               string
	}{
		"preparing":              {lifecycle.Running, lifecycle.Preparing, 0, up, 0, ""},
		"init container running": {lifecycle.Running, lifecycle.Starting, 0, up, 0, ""},
		"not yet healthy":        {lifecycle.Running, lifecycle.Starting, 7, up, 0, "started"},
		"running":                {lifecycle.Running, lifecycle.Running, 7, up, 0, "started healthy"},
		"stop requested":         {lifecycle.Shutdown, lifecycle.Running, 7, up, 0, ""},
		"on a lost node":         {lifecycle.Running, lifecycle.Running, 7, down, 0, ""},
		"partly completed":       {lifecycle.Complete, lifecycle.Complete, 0, up, job.Running, ""},
		"failed":                 {lifecycle.Running, lifecycle.Failed, 0, up, job.Failed, ""},
		"completed":              {lifecycle.Complete, lifecycle.Complete, 0, up, job.Completed, "started healthy completed"},
	} {
		c := fakeCluster{
			&clusterpb.Service{Job: &clusterpb.JobStatus{Runs: []*clusterpb.JobRun{{State: job.Completed}, {State: tt.run}}}},
			&clusterpb.Task{Desired: tt.desired, Status: &clusterpb.TaskStatus{State: tt.observed, Containers: []*clusterpb.ContainerStatus{{Pid: tt.pid}}}},
			&clusterpb.Node{Status: &clusterpb.NodeStatus{State: tt.node}},
		}
		var met []string
		for _, d := range []*clusterpb.Dependency{{}, {Condition: Healthy}, {Condition: Completed}} {
			if Unmet(&clusterpb.ServiceSpec{DependsOn: []*clusterpb.Dependency{d}}, c) == "" {
				met = append(met, condition(d))
			}
		}
		if got := strings.Join(met, " "); got != tt.met {
			t.Errorf("%s meets %q, want %q", name, got, tt.met)
		}
	}
}

func TestCycle(t *testing.T) {
	for _, tt := range []struct {
		needs map[string]string
		want  string
	}{
		{map[string]string{"a": "A"}, "a a"},
		{map[string]string{"a": "missing b", "b": "d c", "c": "a", "d": ""}, "a b c a"},
		{map[string]string{"a": "b c", "b": "d", "c": "d", "d": ""}, ""},
	} {
		byName := func(name string) (*clusterpb.Service, bool) {
			needs, ok := tt.needs[name]
			s := &clusterpb.ServiceSpec{Name: name}
			for other := range strings.FieldsSeq(needs) {
				s.DependsOn = append(s.DependsOn, &clusterpb.Dependency{Service: other})
			}
			return &clusterpb.Service{Spec: s}, ok
		}
		a, _ := byName("a")
		if got := strings.Join(Cycle(a.GetSpec(), byName), " "); got != tt.want {
			t.Errorf("%v: cycle %q, want %q", tt.needs, got, tt.want)
		}
	}
}
