package scheduler

import (
	"slices"
	"testing"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

func TestNearlyFullDiskIsTheLastResort(t *testing.T) {
	byZone := place(&clusterpb.Placement{Spread: []string{"node.labels.zone"}})
	for name, tt := range map[string]struct {
		nodes, tasks, rejected string
		spec                   *clusterpb.TaskSpec
		want                   string
	}{
		"another node has room":   {nodes: "a,lowdisk b", tasks: "3", want: "3@b"},
		"every disk is low":       {nodes: "a,lowdisk b,lowdisk", tasks: "4", want: "2@a 2@b"},
		"the other node fills up": {nodes: "a,lowdisk,mem=9 b,mem=2", tasks: "3", spec: reserve(1, 0), want: "1@a 2@b"},
		"the other node rejects":  {nodes: "a,lowdisk b", rejected: "1@b", tasks: "1", want: "1@a"},
		"alone in its zone":       {nodes: "a,lowdisk,zone=x b,zone=y", tasks: "2", spec: byZone, want: "2@b"},
		"its tasks still count":   {nodes: "a,lowdisk,zone=x b,zone=x c,zone=y", tasks: "2@a 2", spec: byZone, want: "2@a 2@c"},
	} {
		w := controltest.New(t)
		addNodes(t, w, tt.nodes)
		addTasks(t, w, "web", tt.rejected, nil)
		for task := range w.State.TasksOf("web") {
			w.Observe(task, lifecycle.Rejected)
		}
		addTasks(t, w, "web", tt.tasks, tt.spec)
		w.Turn(Controller())
		if got := placement(w, "web"); got != tt.want {
			t.Errorf("%s: placed %s, want %s", name, got, tt.want)
		}
	}
}

func TestNearlyFullDiskIsExplained(t *testing.T) {
	w := controltest.New(t)
	addNodes(t, w, "a,lowdisk b")
	w.Put("web", func(*clusterpb.ServiceSpec) {})
	if got := Explain(w.State, w.Service("web"), w.Now)[1].GetWhy(); !slices.Equal(got, []string{"ranks below b: its disk is nearly full"}) {
		t.Errorf("got %q", got)
	}
}
