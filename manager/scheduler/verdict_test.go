package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// explained returns the result of Explain for web, one line per node: "NODE TASKS PLACE: WHY".
func explained(w *controltest.World) (lines []string) {
	for _, v := range Explain(w.State, w.Service("web"), w.Now) {
		lines = append(lines, fmt.Sprintf("%s %d %d: %s", v.GetHostname(), len(v.GetTasks()), v.GetPlace(), strings.Join(v.GetWhy(), "; ")))
	}
	return lines
}

func TestExplain(t *testing.T) {
	tests := map[string]struct {
		nodes, other, tasks string
		spec                *clusterpb.TaskSpec
		images              []*clusterpb.ResolvedImage
		ports               []*clusterpb.Port
		want                []string
	}{
		"fewest tasks": {nodes: "a b c d", other: "2@b 1@c", tasks: "1@a", want: []string{
			"a 1 4: ranks below d: runs 1 task of the service, versus 0", "d 0 1: takes the next task", "c 0 2: ranks below d: runs 1 task in total, versus 0", "b 0 3: ranks below d: runs 2 tasks in total, versus 0",
		}},
		"tie": {nodes: "a b", want: []string{"a 0 1: takes the next task", "b 0 2: ranks below a: tie, broken by node ID"}},
		"spread": {nodes: "a,zone=x b,zone=x c,zone=y", tasks: "1@a", spec: place(&clusterpb.Placement{Spread: []string{"node.labels.zone"}}), want: []string{
			`a 1 3: ranks below c: 1 task of the service on nodes where node.labels.zone is "x", versus 0 where it is "y"`,
			"c 0 1: takes the next task",
			`b 0 2: ranks below c: 1 task of the service on nodes where node.labels.zone is "x", versus 0 where it is "y"`,
		}},
		"not ready": {nodes: "a,down b,drain c,pause d,unwell", want: []string{"a 0 0: is down", "b 0 0: is drained", "c 0 0: is paused", "d 0 0: is unwell"}},
		"insufficient resources": {nodes: "a,cpu=1000000000,mem=10", tasks: "1@a", spec: reserve(6, 750_000_000), want: []string{
			"a 1 0: 0.75 cores wanted, 0.25 free; 6B of memory wanted, 4B free",
		}},
		"memory":   {nodes: "a,mem=2097152", spec: reserve(4<<20, 0), want: []string{"a 0 0: 4MiB of memory wanted, 2MiB free"}},
		"no GPUs":  {nodes: "a,gpu=1 b,gpu=2", spec: reserveGPUs(2), want: []string{"b 0 1: takes the next task", "a 0 0: 2 gpu wanted, 1 free"}},
		"platform": {nodes: "a,arch=arm64", images: existsFor(&clusterpb.Platform{Os: "linux", Architecture: "amd64"}), want: []string{"a 0 0: the image does not exist for linux/arm64"}},
		"all reasons are listed": {
			nodes: "a,zone=x", tasks: "1@a", ports: []*clusterpb.Port{hostPort80},
			spec: place(&clusterpb.Placement{Constraints: []string{"node.labels.zone==y", "node.id==a", "node.labels.rack==1"}, MaxPerNode: 1}),
			want: []string{`a 1 0: node.labels.zone==y is not met: the node has "x"; node.labels.rack==1 is not met: the node has ""; port 80/tcp is in use; 1 task of the service, no more are allowed`},
		},
		"two reasons of each kind": {
			nodes: "a,cpu=1000000000,mem=10,taint=old:no-schedule,taint=gpu:no-execute", tasks: "1@a", ports: []*clusterpb.Port{hostPort80, {Mode: clusterpb.Port_MODE_HOST, Target: 81, Published: 81}},
			spec: &clusterpb.TaskSpec{Reservations: &clusterpb.Resources{
				NanoCpus: 2e9, MemoryBytes: 4 << 20, Generic: []*clusterpb.GenericResource{{Kind: "gpu", Amount: 2}, {Kind: "ssd", Amount: 1}},
			}},
			want: []string{"a 1 0: 2 cores wanted, 0 free; 4MiB of memory wanted, 0B free; 2 gpu wanted, 0 free; 1 ssd wanted, 0 free; " +
				"has the taint old:no-schedule, which the service does not tolerate; has the taint gpu:no-execute, which the service does not tolerate; " +
				"port 80/tcp is in use; port 81/tcp is in use"},
		},
		"a taint": {nodes: "a,taint=gpu=1:no-schedule", want: []string{"a 0 0: has the taint gpu=1:no-schedule, which the service does not tolerate"}},
		"an affinity": {nodes: "a,zone=x b", tasks: "1@a", spec: place(&clusterpb.Placement{Affinities: []string{"node.labels.zone==x,weight=5"}}), want: []string{
			"a 1 1: takes the next task", "b 0 2: ranks below a: runs 0 tasks of the service and has affinity weight 0, versus 1 task and weight 5",
		}},
		"no nodes": {},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			addNodes(t, w, tt.nodes)
			addTasks(t, w, "other", tt.other, nil)
			w.Put("web", func(s *clusterpb.ServiceSpec) {
				if tt.spec != nil {
					s.Task = tt.spec
				}
				s.Ports = tt.ports
			})
			svc := w.Service("web")
			w.Apply(state.PutService(&raftpb.PutService{Id: "web", Version: svc.GetVersion(), Spec: svc.GetSpec(), Images: tt.images}))
			addLike(t, w, "web", tt.tasks, &clusterpb.Task{Spec: tt.spec, Ports: tt.ports})
			if diff := cmp.Diff(tt.want, explained(w)); diff != "" {
				t.Errorf("-want +got\n%s", diff)
			}
		})
	}
}

// TestExplainMatchesPlacement checks that the node ranked first by Explain gets the next task, until
// no node fits.
func TestExplainMatchesPlacement(t *testing.T) {
	w := controltest.New(t)
	addNodes(t, w, "a,zone=x,mem=40 b,zone=x,mem=20 c,zone=y,mem=30 d,mem=10 e,down")
	addTasks(t, w, "other", "2@c 1@a", nil)
	spec := &clusterpb.TaskSpec{
		Reservations: &clusterpb.Resources{MemoryBytes: 10},
		Placement:    &clusterpb.Placement{Spread: []string{"node.labels.zone"}, MaxPerNode: 3},
	}
	w.Put("web", func(s *clusterpb.ServiceSpec) { s.Task = spec })
	for n := range 10 {
		next := ""
		for _, v := range Explain(w.State, w.Service("web"), w.Now) {
			if v.GetPlace() == 1 {
				next = v.GetNodeId()
			}
		}
		task := &clusterpb.Task{
			Id: w.ID(), ServiceId: "web", Slot: uint32(n + 1), SpecVersion: w.Service("web").GetSpecVersion(), Desired: lifecycle.Running, Spec: spec,
		}
		w.Apply(state.CreateTask(task))
		w.Turn(Controller())
		placed := slices.Collect(w.State.TasksOf("web"))
		i := slices.IndexFunc(placed, func(t *clusterpb.Task) bool { return t.GetId() == task.GetId() })
		if got := placed[i].GetNodeId(); got != next {
			t.Fatalf("task %d was placed on %q, but the explanation predicted %q", n+1, got, next)
		}
		if next == "" {
			if n != 9 {
				t.Errorf("%d tasks fit, want 9", n)
			}
			return
		}
	}
	t.Error("ten tasks fit, want 9")
}
