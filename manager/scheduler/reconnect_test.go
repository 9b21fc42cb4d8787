package scheduler

import (
	"testing"
	"time"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/raftstore/state"
)

// In TestReconnectWait, the nodes a and b go down together, and node c is unwell. The task on a needs a replacement.
func TestReconnectWait(t *testing.T) {
	const ready, down = clusterpb.NodeStatus_STATE_READY, clusterpb.NodeStatus_STATE_DOWN
	returns := func(w *controltest.World) { w.SetNode("b", ready) }
	for name, tt := range map[string]struct {
		isWriter bool
		then     func(*controltest.World)
		want     time.Duration
	}{
		"a node returns":                  {then: returns, want: reconnectWait},
		"a single writer":                 {then: returns, isWriter: true},
		"a node joins":                    {then: func(w *controltest.World) { w.AddNode("d") }},
		"a node recovers":                 {then: func(w *controltest.World) { w.SetNode("c", ready) }},
		"a node of another fault returns": {then: func(w *controltest.World) { w.SetNode("earlier", ready) }},
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			for _, id := range []string{"a", "b", "c", "earlier"} {
				w.AddNode(id)
			}
			w.Put("web", func(s *clusterpb.ServiceSpec) {
				if tt.isWriter {
					pod.Main(s.Task).Mounts = []*clusterpb.Mount{{Target: "/data", Source: &clusterpb.Mount_Bind{Bind: &clusterpb.BindMount{Source: "/srv/data"}}}}
				}
			})
			w.SetNode("c", clusterpb.NodeStatus_STATE_UNWELL)
			w.SetNode("earlier", down)
			w.Now = w.Now.Add(time.Hour)
			w.SetNode("a", down)
			w.SetNode("b", down)
			w.Apply(
				state.CreateTask(&clusterpb.Task{
					Id: "old", ServiceId: "web", Slot: 1, NodeId: "a", Desired: lifecycle.Running, Status: &clusterpb.TaskStatus{State: lifecycle.Running},
				}),
				state.CreateTask(&clusterpb.Task{Id: "next", ServiceId: "web", Slot: 1, Desired: lifecycle.Ready, Hold: true, Predecessor: "old"}),
			)
			controller := Controller()
			w.Settle(controller)
			w.Now = w.Now.Add(time.Minute)
			tt.then(w)
			var waited time.Duration
			for ; waited < time.Minute; waited += time.Second {
				w.Settle(controller)
				if next, _ := w.State.Task("next"); next.GetNodeId() != "" {
					break
				}
				w.Now = w.Now.Add(time.Second)
				w.SetNode("b", clusterpb.NodeStatus_STATE_DISCONNECTED) // a daemon restart does not extend the wait
				returns(w)
			}
			if waited != tt.want {
				t.Errorf("the replacement waited %s, want %s", waited, tt.want)
			}
		})
	}
}
