package restart

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

func TestStart(t *testing.T) {
	const delay = 30 * time.Second
	tests := map[string]struct {
		wait bool   // has a start_after
		hold bool   // waits for its predecessor
		old  string // the predecessor's state, "" when it is gone
		node string // the predecessor's node
		at   string // the node that the slot is bound to
		want bool
	}{
		"nothing to wait for":                          {want: true},
		"delay is not over":                            {wait: true, want: false},
		"predecessor is running":                       {hold: true, old: "running", node: "a", want: false},
		"predecessor is running, no hold":              {old: "running", node: "a", want: true},
		"predecessor exited":                           {hold: true, old: "shutdown", node: "a", want: true},
		"predecessor's node is down":                   {hold: true, old: "running", node: "down", want: true},
		"predecessor's node was removed":               {hold: true, old: "running", node: "gone", want: true},
		"predecessor was never assigned":               {hold: true, old: "pending", want: true},
		"predecessor was deleted":                      {hold: true, want: true},
		"same node is down, predecessor may still run": {hold: true, old: "running", node: "down", at: "down", want: false},
		"same node is down, predecessor exited":        {hold: true, old: "shutdown", node: "down", at: "down", want: true},
		"predecessor exited, delay is not over":        {wait: true, hold: true, old: "failed", node: "a", want: false},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			w.AddNode("a")
			w.AddNode("down", func(n *clusterpb.Node) { n.Status.State = clusterpb.NodeStatus_STATE_DOWN })
			next := &clusterpb.Task{Id: "next", ServiceId: "web", Desired: lifecycle.Ready, Predecessor: "old", Hold: tt.hold, SlotNodeId: tt.at, DesiredReason: "restarting"}
			if tt.wait {
				next.StartAfter = timestamppb.New(w.Now.Add(delay))
			}
			w.Apply(state.CreateTask(next))
			if observed, ok := lifecycle.Parse(tt.old); ok {
				w.Apply(state.CreateTask(&clusterpb.Task{
					Id: "old", ServiceId: "web", NodeId: tt.node, Desired: lifecycle.Shutdown, Status: &clusterpb.TaskStatus{State: observed},
				}))
			}
			w.Turn(Controller())
			got, _ := w.State.Task("next")
			if started := got.GetDesired() == lifecycle.Running; started != tt.want {
				t.Errorf("started: %v, want %v", started, tt.want)
			}
			if w.Turn(Controller()) {
				t.Error("a second pass made changes")
			}
			if !tt.wait {
				return
			}
			due, ok := w.Due()
			if !ok || !due.Equal(w.Now.Add(delay)) {
				t.Fatalf("due at %v, %v, want in %s", due, ok, delay)
			}
			w.Now = due
			w.Turn(Controller())
			if got, _ = w.State.Task("next"); got.GetDesired() != lifecycle.Running {
				t.Error("not started when its delay was over")
			}
		})
	}
}

// A worker's reports overwrite the message that was set at creation. The reason is restored once
// the task is prepared, and is written only once.
func TestPreparedTaskReportsWaitReason(t *testing.T) {
	w := controltest.New(t)
	w.AddNode("a")
	w.Apply(state.CreateTask(&clusterpb.Task{
		Id: "t", ServiceId: "web", NodeId: "a", Desired: lifecycle.Ready, DesiredReason: "exit status 1 (restarts after 30s)",
		StartAfter: timestamppb.New(w.Now.Add(30 * time.Second)),
	}))
	task, _ := w.State.Task("t")
	w.Observe(task, lifecycle.Ready)
	w.Turn(Controller())
	if task, _ = w.State.Task("t"); task.GetStatus().GetErr() != "exit status 1 (restarts after 30s)" {
		t.Errorf("unexpected status error %q", task.GetStatus().GetErr())
	}
	if w.Turn(Controller()) {
		t.Error("the reason was written again")
	}
}
