package slot

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/raftstore/state"
)

// TestWhichNodesHaveASlot uses nodes x1 and x2 in zone x, and the small node y1 in zone y. A
// missing slot is written +NODE:IMAGE and a surplus slot -NODE. If there is a previous spec, the
// service goes from image v1 to v2.
func TestWhichNodesHaveASlot(t *testing.T) {
	const (
		rolling = clusterpb.UpdateStatus_STATE_UPDATING
		paused  = clusterpb.UpdateStatus_STATE_PAUSED
		over    = clusterpb.UpdateStatus_STATE_COMPLETED
	)
	anywhere := func(*clusterpb.TaskSpec) {}
	in := func(zone string) func(*clusterpb.TaskSpec) {
		return func(s *clusterpb.TaskSpec) {
			s.Placement = &clusterpb.Placement{Constraints: []string{"node.labels.zone==" + zone}}
		}
	}
	large := func(s *clusterpb.TaskSpec) { s.Reservations = &clusterpb.Resources{MemoryBytes: 9 << 30} }
	tests := map[string]struct {
		before, now func(*clusterpb.TaskSpec)
		state       clusterpb.UpdateStatus_State
		have        string // nodes with a task of the first spec
		want        string
		count       uint32
	}{
		"all nodes":                       {now: anywhere, want: "+x1:v2 +x2:v2 +y1:v2", count: 3},
		"nodes that match the constraint": {now: in("x"), have: "x1", want: "+x2:v2", count: 2},
		"nodes with enough resources":     {now: large, want: "+x1:v2 +x2:v2", count: 2},
		"none":                            {now: in("z")},
		"node no longer matches":          {now: in("x"), have: "x1 x2 y1", want: "-y1", count: 2},
		"node that joins during a rollout gets the proven spec": {
			before: anywhere, now: anywhere, state: rolling, have: "x1 x2", want: "+y1:v1", count: 3,
		},
		"rollout to other nodes keeps the old tasks": {
			before: in("x"), now: in("y"), state: rolling, have: "x1 x2", want: "+y1:v2", count: 3,
		},
		"held rollout adds no slots":              {before: in("x"), now: in("y"), state: paused, have: "x1 x2", count: 2},
		"completed rollout removes the old slots": {before: in("x"), now: in("y"), state: over, have: "x1 x2 y1", want: "-x1 -x2", count: 1},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			for _, id := range []string{"x1", "x2", "y1"} {
				w.AddNode(id, func(n *clusterpb.Node) {
					n.Spec.Labels = map[string]string{"zone": id[:1]}
					if id == "y1" {
						n.Description.Resources.MemoryBytes = 4 << 30
					}
				})
			}
			put := func(image string, change func(*clusterpb.TaskSpec)) {
				w.Put("web", func(s *clusterpb.ServiceSpec) {
					controltest.Global(s)
					s.Task.Placement, pod.Main(s.Task).Image = nil, image
					change(s.Task)
				})
			}
			if tt.before != nil {
				put("v1", tt.before)
			} else {
				put("v2", tt.now)
			}
			first := Current(w.Service("web"))
			for id := range strings.FieldsSeq(tt.have) {
				n, _ := w.State.Node(id)
				task := first.Task(w.ID(), Slot{Number: n.GetIndex(), Node: id}, w.Now)
				w.Apply(state.CreateTask(task), state.AssignTask(task.GetId(), id, nil))
				w.Observe(task, lifecycle.Running)
			}
			if tt.before != nil {
				put("v2", tt.now)
				w.Apply(state.SetUpdateStatus(w.Service("web"), &clusterpb.UpdateStatus{State: tt.state}))
			}
			svc := w.Service("web")
			gone, missing := Differ(svc, Group(w.State.TasksOf("web")), w.State)
			var got []string
			for _, s := range gone {
				got = append(got, "-"+s.Node)
			}
			for _, s := range missing {
				got = append(got, "+"+s.Node+":"+pod.Main(s.From.Spec).GetImage())
			}
			slices.Sort(got)
			if got := strings.Join(got, " "); got != tt.want {
				t.Errorf("differs by %q, want %q", got, tt.want)
			}
			if got, _ := Tally(svc, w.State.TasksOf("web"), w.State); got != tt.count {
				t.Errorf("%d tasks should run, want %d", got, tt.count)
			}
		})
	}
}

// TestWithin checks that a rollout skips nodes that cannot start tasks now.
func TestWithin(t *testing.T) {
	svc := web(nil, 0)
	controltest.Global(svc.GetSpec())
	var slots []Slot
	for i, n := range []string{"up", "down", "unseen", "leaving", "stopping", "paused", "gone"} {
		slots = append(slots, Slot{Number: uint32(i + 1), Node: n})
	}
	if got := numbers(Within(svc, slots, nodes)); got != "1 3" {
		t.Errorf("changeable slots = %s, want 1 and 3", got)
	}
	if numbers(slots) != "1 2 3 4 5 6 7" {
		t.Errorf("the caller's slots were modified: %s", numbers(slots))
	}
}

// TestTaintsOfNodes covers a global service that does not tolerate a node's taint. The node gets no new task, and its
// existing task may be evicted.
func TestTaintsOfNodes(t *testing.T) {
	for taint, want := range map[string]string{"a=b:no-schedule": "-0 +0", "a=b:no-execute": "-1 +0", "c:no-execute": "-0 +1"} {
		w := controltest.New(t)
		for _, id := range []string{"has", "new"} {
			w.AddNode(id, func(n *clusterpb.Node) { n.Spec.Taints = []string{taint} })
		}
		w.Put("web", func(s *clusterpb.ServiceSpec) {
			controltest.Global(s)
			s.Task.Placement = &clusterpb.Placement{Tolerations: []string{"c"}}
		})
		svc := w.Service("web")
		task := Current(svc).Task("t", Slot{Number: 1, Node: "has"}, w.Now)
		gone, missing := Differ(svc, []Slot{{Number: 1, Node: "has", Tasks: []*clusterpb.Task{task}}}, w.State)
		if got := fmt.Sprintf("-%d +%d", len(gone), len(missing)); got != want {
			t.Errorf("%s: %s, want %s", taint, got, want)
		}
	}
}
