package scheduler

import (
	"strings"
	"testing"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestMoves(t *testing.T) {
	byZone := place(&clusterpb.Placement{Spread: []string{"node.labels.zone"}})
	tests := map[string]struct {
		nodes, tasks, other string
		spec                *clusterpb.TaskSpec
		order               clusterpb.UpdateConfig_Order
		want                string
	}{
		"to new nodes":                            {nodes: "a b c", tasks: "6@a", want: "a>b a>c a>b a>c"},
		"already balanced":                        {nodes: "a b", tasks: "2@a 1@b"},
		"away from other services":                {nodes: "a b", tasks: "1@a", other: "1@a", want: "a>b"},
		"only task of a stop-first service stays": {nodes: "a b", tasks: "1@a", other: "1@a", order: clusterpb.UpdateConfig_ORDER_STOP_FIRST},
		"not from a paused node":                  {nodes: "a,pause b", tasks: "4@a"},
		"not to a tainted node":                   {nodes: "a b,taint=x:no-schedule", tasks: "4@a"},
		"not to a nearly full disk":               {nodes: "a b,lowdisk", tasks: "4@a"},
		"limited by capacity":                     {nodes: "a,mem=6 b,mem=1", tasks: "6@a", spec: reserve(1, 0), want: "a>b"},
		"zones come first":                        {nodes: "a,zone=x b,zone=x c,zone=y", tasks: "2@a 2@b 2@c", spec: byZone, want: "a>c"},
		"within a zone":                           {nodes: "a,zone=x b,zone=x c,zone=y", tasks: "2@a 2@c", spec: byZone, want: "a>b"},
		"by affinity":                             {nodes: "a b", tasks: "2@a 2@b", spec: place(&clusterpb.Placement{Affinities: []string{"node.id==b,weight=2"}}), want: "a>b"},
		"max per node overrides affinity": {
			nodes: "a b", tasks: "2@a", spec: place(&clusterpb.Placement{MaxPerNode: 1, Affinities: []string{"node.id==a,weight=9"}}), want: "a>b",
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			addNodes(t, w, tt.nodes)
			w.Put("web", func(s *clusterpb.ServiceSpec) { s.Task, s.Update = tt.spec, &clusterpb.UpdateConfig{Order: tt.order} })
			addTasks(t, w, "web", tt.tasks, tt.spec)
			addTasks(t, w, "other", tt.other, nil)
			var moves []string
			for _, m := range Moves(w.State, w.Service("web"), 100, w.Now) {
				moves = append(moves, m.GetFromNodeId()+">"+m.GetToNodeId())
			}
			if got := strings.Join(moves, " "); got != tt.want {
				t.Errorf("moves %q, want %q", got, tt.want)
			}
		})
	}
}
