package inside

import (
	"fmt"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

func TestChoose(t *testing.T) {
	in := func(slot uint32, state clusterpb.TaskState) *clusterpb.Task {
		return &clusterpb.Task{ServiceName: "web", Slot: slot, NodeId: "n", Desired: lifecycle.Running, Status: &clusterpb.TaskStatus{State: state}}
	}
	for _, c := range []struct {
		name  string
		exact bool
		tasks []*clusterpb.Task
		want  string
	}{
		{"web", false, []*clusterpb.Task{in(3, lifecycle.Running), in(1, lifecycle.Starting), in(2, lifecycle.Running)}, "slot 2"},
		{"web", true, []*clusterpb.Task{in(1, lifecycle.Failed), in(2, lifecycle.Starting)}, "slot 2"},
		{"web", true, []*clusterpb.Task{in(1, lifecycle.Running), in(2, lifecycle.Ready)}, "several tasks"},
		{"web.1", true, []*clusterpb.Task{in(1, lifecycle.Failed)}, "its state is failed"},
		{"web.host", false, []*clusterpb.Task{in(1, lifecycle.Running), in(2, lifecycle.Running)}, "ambiguous"},
	} {
		chosen, err := choose(c.tasks, c.name, c.exact)
		if got := fmt.Sprint("slot ", chosen.GetSlot(), err); !strings.Contains(got, c.want) {
			t.Errorf("%s among %v: %s, want %s", c.name, c.tasks, got, c.want)
		}
	}
}

func TestSessionLimits(t *testing.T) {
	var all sessions
	for n := range maxSessions/maxOfTask + 1 {
		for i := range maxOfTask + 1 {
			err := all.add(&session{id: fmt.Sprint(n, i), server: new(Server), in: container{task: &clusterpb.Task{Id: fmt.Sprint(n)}}})
			if full := i == maxOfTask || n == maxSessions/maxOfTask; errdefs.IsResourceExhausted(err) != full {
				t.Fatalf("session %d of task %d: %v", i, n, err)
			}
		}
	}
}
