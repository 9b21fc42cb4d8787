package scheduler

import (
	"testing"
	"time"

	"github.com/muster/muster/internal/task/spreading"
	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestCrowded(t *testing.T) {
	for name, tt := range map[string]struct {
		nodes, tasks, label string
		spec                *clusterpb.TaskSpec
		want                bool
	}{
		"another node is free":  {nodes: "a b", tasks: "2@a", want: true},
		"spread":                {nodes: "a b c", tasks: "1@a 1@b"},
		"single node":           {nodes: "a", tasks: "2@a"},
		"the others are away":   {nodes: "a b,down c,drain", tasks: "2@a"},
		"the other one is full": {nodes: "a,mem=4 b,mem=1", tasks: "2@a", spec: reserve(2, 0)},
		"constraint":            {nodes: "a b", tasks: "2@a", spec: place(&clusterpb.Placement{Constraints: []string{"node.id==a"}})},
		"affinity":              {nodes: "a b", tasks: "2@a", spec: place(&clusterpb.Placement{Affinities: []string{"node.id==a,weight=2"}})},
		"accepted":              {nodes: "a b", tasks: "2@a", label: spreading.Off},
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			addNodes(t, w, tt.nodes)
			w.Put("web", func(s *clusterpb.ServiceSpec) {
				s.Task, s.Labels, s.GetReplicated().Replicas = tt.spec, map[string]string{spreading.Label: tt.label}, 2
			})
			addTasks(t, w, "web", tt.tasks, tt.spec)
			if early := Crowded(w.State, w.Now.Add(crowdingDelay-time.Second)); len(early) > 0 {
				t.Error("crowded before the delay has passed")
			}
			if got := Crowded(w.State, w.Now.Add(crowdingDelay)); len(got) > 0 != tt.want {
				t.Errorf("got %v, want crowded: %t", got, tt.want)
			}
		})
	}
}
