package dispatcher

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// TestTake queues reports, written as NODE/TASK:STATE, and checks which are to be written. Task a
// is on n1 and running; b is on n2 and assigned.
func TestTake(t *testing.T) {
	st := stateOf(t,
		state.CreateTask(&clusterpb.Task{Id: "a", ServiceId: "web", Desired: lifecycle.Running, Spec: &clusterpb.TaskSpec{}}),
		state.CreateTask(&clusterpb.Task{Id: "b", ServiceId: "web", Desired: lifecycle.Running, Spec: &clusterpb.TaskSpec{}}),
		state.AssignTask("a", "n1", nil), taskIs("a", lifecycle.Running), state.AssignTask("b", "n2", nil),
	)
	tests := map[string]struct{ reports, want string }{
		"each node reports its own task":      {"n1/a:failed n2/b:ready", "a:failed b:ready"},
		"most advanced state wins":            {"n2/b:accepted n2/b:running n2/b:ready", "b:running"},
		"terminal state is kept":              {"n1/a:complete n1/a:failed", "a:complete"},
		"state behind the stored state":       {"n1/a:starting", ""},
		"states that nodes may not report":    {"n1/a:orphaned n2/b:remove", ""},
		"unknown task":                        {"n1/z:running", ""},
		"another node's task":                 {"n2/a:failed", ""},
		"wrong node reports before the owner": {"n1/b:failed n2/b:preparing", "b:preparing"},
		"wrong node reports after the owner":  {"n2/b:preparing n1/b:failed", "b:preparing"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			q := newStatusQueue()
			for i, r := range strings.Fields(tt.reports) {
				nodeID, rest, _ := strings.Cut(r, "/")
				id, text, _ := strings.Cut(rest, ":")
				observed, ok := lifecycle.Parse(text)
				if !ok {
					t.Fatalf("no state %q", text)
				}
				q.put(st, newSession(nodeID, daemon{}), uint64(i), []*dispatchpb.TaskReport{{TaskId: id, Status: &clusterpb.TaskStatus{State: observed}}})
			}
			if n := len(q.tasks); n > 2 {
				t.Errorf("%d reports are queued for 2 tasks, want at most 2", n)
			}
			var got []string
			for _, c := range q.take(st, time.Now()).changes {
				o := c.GetObserveTask()
				got = append(got, o.GetId()+":"+lifecycle.Name(o.GetStatus().GetState()))
			}
			slices.Sort(got)
			if s := strings.Join(got, " "); s != tt.want {
				t.Errorf("written down: %q, want %q", s, tt.want)
			}
			if again := q.take(st, time.Now()).changes; len(again) != 0 {
				t.Errorf("taken twice: %v", again)
			}
		})
	}
}

// TestReportsForUnknownTasksAreNotQueued checks that any number of reports for nonexistent tasks uses
// no memory while a commit waits for the disk.
func TestReportsForUnknownTasksAreNotQueued(t *testing.T) {
	q, st := newStatusQueue(), stateOf(t)
	s := newSession("n1", daemon{})
	for i := range 10_000 {
		q.put(st, s, uint64(i), []*dispatchpb.TaskReport{{TaskId: fmt.Sprint("none", i), Status: &clusterpb.TaskStatus{State: lifecycle.Failed}}})
		q.putNode(images("n1", nil))
	}
	if len(q.tasks) != 0 || len(q.nodes) != 1 || len(q.upTo) != 1 {
		t.Errorf("queued: %d reports, %d node updates, %d sessions; want 0, 1, 1", len(q.tasks), len(q.nodes), len(q.upTo))
	}
}

// stateOf returns a state with nodes n1 and n2 and the changes applied.
func stateOf(t *testing.T, changes ...*raftpb.Change) *state.State {
	t.Helper()
	for _, id := range []string{"n2", "n1"} {
		n := &raftpb.PutNode{Id: id, Spec: &clusterpb.NodeSpec{}, Role: clusterpb.NodeRole_NODE_ROLE_WORKER}
		changes = slices.Insert(changes, 0, state.PutNode(n))
	}
	st, out := state.NewState().Apply(1, &raftpb.Command{ProposedAt: timestamppb.New(time.Unix(1000, 0)), Changes: changes})
	if out.Err != nil {
		t.Fatal(out.Err)
	}
	return st
}

func taskIs(id string, s clusterpb.TaskState) *raftpb.Change {
	return state.ObserveTask(id, &clusterpb.TaskStatus{State: s})
}

func TestBatches(t *testing.T) {
	small := taskIs("a", lifecycle.Running)
	big := state.ObserveTask("a", &clusterpb.TaskStatus{State: lifecycle.Running, Message: strings.Repeat("x", maxBatchBytes/2+1)})
	tests := map[string]struct {
		changes []*raftpb.Change
		want    string
	}{
		"none":                           {nil, "[]"},
		"by number":                      {slices.Repeat([]*raftpb.Change{small}, 2*maxBatch+1), "[500 500 1]"},
		"by size":                        {[]*raftpb.Change{big, big, small}, "[1 2]"},
		"oversized change is still sent": {[]*raftpb.Change{state.ObserveTask("a", &clusterpb.TaskStatus{Message: strings.Repeat("x", 2*maxBatchBytes)})}, "[1]"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			sizes := []int{}
			for _, b := range batches(tt.changes) {
				sizes = append(sizes, len(b))
			}
			if got := fmt.Sprint(sizes); got != tt.want {
				t.Errorf("batches of %s, want %s", got, tt.want)
			}
		})
	}
}

func TestStatusLimitAllowsForRestartsInPlace(t *testing.T) {
	message := strings.Repeat("x", 4<<10)
	c := &clusterpb.ContainerStatus{TerminationMessage: message, LastExit: &clusterpb.ContainerExit{TerminationMessage: message}}
	status := &clusterpb.TaskStatus{Unready: true, Containers: slices.Repeat([]*clusterpb.ContainerStatus{c}, 16)}
	task := &clusterpb.Task{Spec: &clusterpb.TaskSpec{Containers: make([]*clusterpb.ContainerSpec, 16)}}
	if got := limitStatusSize(task, status); got != status {
		t.Errorf("the status of a large pod became %v", got)
	}
	if got := limitStatusSize(&clusterpb.Task{}, status); got == status || !got.GetUnready() {
		t.Error("an oversized status must be reduced, and stay unready")
	}
}
