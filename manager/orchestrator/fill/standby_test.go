package fill

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/manager/control/controltest"
	"github.com/muster/muster/manager/orchestrator/restart"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	stateformat "github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// outage is a service whose only task ran on node a, which is now down.
type outage struct {
	*controltest.World

	t   *testing.T
	old *clusterpb.Task
}

// newOutage creates the service. Its task listens on the ports 80 and 9090.
func newOutage(t *testing.T, number uint32, change func(*clusterpb.ServiceSpec)) *outage {
	t.Helper()
	w := &outage{World: world(t), t: t}
	w.Apply(state.CreateCluster(&raftpb.CreateCluster{
		Id: "c", Format: number, Spec: &clusterpb.ClusterSpec{}, RootCa: []byte("ca"), RootCaKey: []byte("key"), WorkerSecret: "w", ManagerSecret: "m",
	}))
	w.Put("web", change)
	w.old = w.assign("a")
	w.run(w.old, &clusterpb.ContainerStatus{ListenedPorts: []uint32{80, 9090}})
	w.Now = w.Now.Add(time.Hour)
	w.SetNode("a", clusterpb.NodeStatus_STATE_DOWN)
	return w
}

// pass runs the controllers before and after it advances the clock.
func (w *outage) pass(d time.Duration) {
	w.Settle(Controller(w.ID), restart.Controller())
	w.Now = w.Now.Add(d)
	w.Settle(Controller(w.ID), restart.Controller())
}

// assign gives the pending task a node.
func (w *outage) assign(node string) *clusterpb.Task {
	w.t.Helper()
	w.pass(0)
	for t := range w.State.TasksOf("web") {
		if lifecycle.Wanted(t) && !hasNode(t) {
			w.Apply(state.AssignTask(t.GetId(), node, nil))
			w.pass(time.Second)
			return t
		}
	}
	w.t.Fatal("no task is pending")
	return nil
}

func (w *outage) run(t *clusterpb.Task, c *clusterpb.ContainerStatus) {
	w.Apply(state.ObserveTask(t.GetId(), &clusterpb.TaskStatus{State: lifecycle.Running, At: timestamppb.New(w.Now), Containers: []*clusterpb.ContainerStatus{c}}))
	w.pass(0)
}

func (w *outage) expect(t *clusterpb.Task, want clusterpb.TaskState) {
	w.t.Helper()
	if now, _ := w.State.Task(t.GetId()); now.GetDesired() != want {
		w.t.Errorf("the task on %s has the desired state %s, want %s", now.GetNodeId(), now.GetDesired(), want)
	}
}

func unchanged(*clusterpb.ServiceSpec) {}

func TestTaskStaysUntilItsReplacementListens(t *testing.T) {
	for name, early := range map[string]*clusterpb.ContainerStatus{
		"no port":          {SilentPorts: []uint32{80, 9090}},
		"another port":     {SilentPorts: []uint32{80, 9090}, OtherPorts: []uint32{6060}},
		"one of two ports": {SilentPorts: []uint32{80}, ListenedPorts: []uint32{9090}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newOutage(t, stateformat.Newest, unchanged)
			next := w.assign("b")
			w.run(next, early)
			w.pass(90 * time.Second)
			w.expect(w.old, lifecycle.Running)
			w.run(next, &clusterpb.ContainerStatus{ListenedPorts: []uint32{80, 9090}})
			w.expect(w.old, lifecycle.Shutdown)
		})
	}
}

func TestSilentReplacementDoesNotDisplaceUnreadyTask(t *testing.T) {
	w := newOutage(t, stateformat.Newest, unchanged)
	w.run(w.assign("b"), &clusterpb.ContainerStatus{SilentPorts: []uint32{80, 9090}})
	w.SetNode("a", clusterpb.NodeStatus_STATE_READY)
	w.Unready(w.old)
	w.pass(time.Minute)
	w.expect(w.old, lifecycle.Running)
}

func TestReplacementFailsAfterTheReturn(t *testing.T) {
	w := newOutage(t, stateformat.Newest, func(s *clusterpb.ServiceSpec) {
		s.Task.Restart = &clusterpb.RestartPolicy{Condition: clusterpb.RestartPolicy_CONDITION_NONE}
	})
	next := w.assign("b")
	w.SetNode("a", clusterpb.NodeStatus_STATE_READY)
	w.pass(returnGrace)
	w.Observe(next, lifecycle.Failed)
	w.pass(time.Hour)
	w.expect(next, lifecycle.Remove)
}

// The rollout does not reach the slot, as when it waits for a failed job.
func TestDuplicateWithAnotherSpecVersionIsRemovedOnceBothAreOutdated(t *testing.T) {
	w := newOutage(t, stateformat.Newest, unchanged)
	first := pod.Main(w.old.GetSpec()).GetImage()
	setImage := func(image string) {
		w.Put("web", func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Image = image })
	}
	setImage("v2")
	setImage(first)
	w.Apply(state.SetUpdateStatus(w.Service("web"), &clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_COMPLETED}))
	next := w.assign("b")
	if next.GetSpecVersion() == w.old.GetSpecVersion() {
		t.Fatal("the replacement has the old spec version")
	}
	w.SetNode("a", clusterpb.NodeStatus_STATE_READY)
	setImage("v3")
	w.run(next, &clusterpb.ContainerStatus{ListenedPorts: []uint32{80, 9090}})
	w.pass(2 * maxHoldDown)
	w.expect(w.old, lifecycle.Running)
	w.expect(next, lifecycle.Remove)
}

func TestOtherVersionStartsFirstOnlyInFormat7(t *testing.T) {
	for number, want := range map[uint32]clusterpb.TaskState{stateformat.Sixth: lifecycle.Shutdown, stateformat.Seventh: lifecycle.Running} {
		w := newOutage(t, number, unchanged)
		w.Put("web", func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Image = "v2" })
		w.Apply(state.SetUpdateStatus(w.Service("web"), &clusterpb.UpdateStatus{
			State: clusterpb.UpdateStatus_STATE_UPDATING, Progress: []*clusterpb.SlotUpdate{{Slot: 1}},
		}))
		w.expect(w.assign("b"), lifecycle.Running)
		w.expect(w.old, want)
	}
}

func TestSameVersionStartsFirstInFormat6(t *testing.T) {
	w := newOutage(t, stateformat.Sixth, unchanged)
	w.expect(w.assign("b"), lifecycle.Running)
	w.expect(w.old, lifecycle.Running)
}

func TestWriterOfAnEarlierSpecStopsFirst(t *testing.T) {
	w := newOutage(t, stateformat.Newest, func(s *clusterpb.ServiceSpec) {
		pod.Main(s.Task).Mounts = []*clusterpb.Mount{{Target: "/data", Source: &clusterpb.Mount_Bind{Bind: &clusterpb.BindMount{Source: "/srv/data"}}}}
	})
	w.Put("web", func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Mounts = nil })
	w.Apply(state.SetUpdateStatus(w.Service("web"), &clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_PAUSED}))
	w.expect(w.assign("b"), lifecycle.Running)
	w.expect(w.old, lifecycle.Shutdown)
}
