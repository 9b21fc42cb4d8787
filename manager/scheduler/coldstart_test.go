package scheduler

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// addStopped adds nodes whose hosts were shut down some time ago. A name that starts with m is a manager.
func addStopped(w *controltest.World, names string, ago time.Duration) {
	for id := range strings.FieldsSeq(names) {
		w.AddNode(id, func(n *clusterpb.Node) {
			if id[0] == 'm' {
				n.Role = clusterpb.NodeRole_NODE_ROLE_MANAGER
			}
			n.Description.Stopping = true
			n.Status = &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_DOWN, Since: timestamppb.New(w.Now.Add(-ago))}
		})
	}
}

func boot(w *controltest.World, names string) {
	for id := range strings.FieldsSeq(names) {
		old, _ := w.State.Node(id)
		w.AddNode(id, func(n *clusterpb.Node) { n.Version, n.Role = old.GetVersion(), old.GetRole() })
	}
}

func TestColdStart(t *testing.T) {
	for name, tt := range map[string]struct {
		stopped, stoppedEarlier, readyBefore, readyAfter string
		elapsed                                          time.Duration
		want                                             string
	}{
		"waits for a booting node": {stopped: "m1 w1 w2", readyAfter: "m1 w1", elapsed: bootWait - time.Second, want: "3@"},
		"all nodes have returned":  {stopped: "m1 w1 w2", readyAfter: "m1 w1 w2", want: "1@m1 1@w1 1@w2"},
		"a node stays away":        {stopped: "m1 w1", readyAfter: "m1", elapsed: bootWait, want: "3@m1"},
		"single node":              {stopped: "m1", readyAfter: "m1", want: "3@m1"},
		"a node was down before":   {stopped: "m1", stoppedEarlier: "w1", readyAfter: "m1", want: "3@m1"},
		"ordinary election":        {stopped: "m1 m2 m3", readyBefore: "m2 m3", want: "2@m2 1@m3"},
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			addStopped(w, tt.stopped, time.Hour)
			addStopped(w, tt.stoppedEarlier, time.Hour+shutdownWindow)
			boot(w, tt.readyBefore)
			addTasks(t, w, "web", "3", nil)
			controller := ControllerSince(w.State, w.Now)
			boot(w, tt.readyAfter)
			w.Now = w.Now.Add(tt.elapsed)
			w.Settle(controller)
			if got := placement(w, "web"); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
			if due, _ := w.Due(); tt.want == "3@" && !due.Equal(w.Now.Add(time.Second)) {
				t.Errorf("the next pass is in %s, want at the end of the wait", due.Sub(w.Now))
			}
		})
	}
}
