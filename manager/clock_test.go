package manager

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/volume/lease/grant"
	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// twoLeaders is a cluster in which the clock of the first leader was a day ahead.
type twoLeaders struct {
	*controltest.World

	t           *testing.T
	controllers []*control.Controller
}

func newClusterWithFastClock(t *testing.T) *twoLeaders {
	t.Helper()
	w := &twoLeaders{World: controltest.New(t), t: t, controllers: controllers(state.NewState(), grant.NewLedger(), nil)}
	w.Now = time.Now().Add(24 * time.Hour)
	w.Apply(state.CreateCluster(&raftpb.CreateCluster{Id: "c", GossipKeys: [][]byte{[]byte("a"), []byte("b")}}))
	w.AddNode("n1")
	w.AddNode("n2")
	return w
}

// correctClock switches to a new leader with a correct clock.
func (w *twoLeaders) correctClock() {
	w.controllers = controllers(w.State, grant.NewLedger(), nil)
	w.Now = time.Now()
}

// within runs the cluster until the condition is true. It fails the test if that takes longer than
// limit.
func (w *twoLeaders) within(limit time.Duration, desc string, cond func() bool) {
	w.t.Helper()
	for end := w.Now.Add(limit); ; w.Now = w.Now.Add(limit / 20) {
		w.work()
		if cond() {
			return
		}
		if !w.Now.Before(end) {
			w.t.Fatalf("after %v: %s", limit, desc)
		}
	}
}

// work lets managers and workers do all work that is due at the current time.
func (w *twoLeaders) work() {
	for busy := true; busy; {
		w.Settle(w.controllers...)
		busy = false
		for t := range w.State.Tasks() {
			if next := controltest.Next(t, w.State.Node); next != t.GetStatus().GetState() {
				w.Observe(t, next)
				busy = true
			}
		}
	}
}

// serving returns the serving tasks by image.
func (w *twoLeaders) serving() map[string]*clusterpb.Task {
	found := make(map[string]*clusterpb.Task)
	for t := range w.State.Tasks() {
		if lifecycle.Serving(t) {
			found[pod.Main(t.GetSpec()).GetImage()] = t
		}
	}
	return found
}

// TestRestartAfterClockCorrection checks that a pending restart waits for the restart delay and
// no longer.
func TestRestartAfterClockCorrection(t *testing.T) {
	w := newClusterWithFastClock(t)
	w.Put("web", func(s *clusterpb.ServiceSpec) {
		s.Task.Restart = &clusterpb.RestartPolicy{Delay: durationpb.New(5 * time.Second)}
	})
	w.work()
	w.Observe(w.serving()["v1"], lifecycle.Failed)
	w.work()
	if len(w.serving()) > 0 {
		t.Fatal("the task restarted without a delay")
	}
	w.correctClock()
	w.work()
	if len(w.serving()) > 0 {
		t.Error("the task restarted immediately, want it restarted after the delay")
	}
	w.within(5*time.Second, "not restarted", func() bool { return len(w.serving()) > 0 })
}

// TestRolloutAfterClockCorrection checks that a rollout continues and completes.
func TestRolloutAfterClockCorrection(t *testing.T) {
	w := newClusterWithFastClock(t)
	edit := func(image string) func(*clusterpb.ServiceSpec) {
		return func(s *clusterpb.ServiceSpec) {
			s.Task.Containers = []*clusterpb.ContainerSpec{{Image: image}}
			s.Mode = &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: 3}}
			s.Update = &clusterpb.UpdateConfig{Parallelism: new(uint32(1)), Delay: durationpb.New(10 * time.Second), Monitor: durationpb.New(5 * time.Second)}
		}
	}
	w.Put("web", edit("v1"))
	w.work()
	w.Put("web", edit("v2"))
	w.work()
	w.correctClock()
	w.within(time.Minute, "the rollout has not completed", func() bool {
		return w.Service("web").GetUpdate().GetState() == clusterpb.UpdateStatus_STATE_COMPLETED
	})
}

// TestGossipKeysAfterClockCorrection checks that the keys are still rotated within twelve hours.
func TestGossipKeysAfterClockCorrection(t *testing.T) {
	w := newClusterWithFastClock(t)
	w.work()
	first := w.State.Secrets().GetVersion()
	w.correctClock()
	w.within(12*time.Hour, "the keys were not rotated", func() bool { return w.State.Secrets().GetVersion() != first })
}

// TestLostNodeAfterClockCorrection checks that the tasks of a down node are abandoned after a
// day.
func TestLostNodeAfterClockCorrection(t *testing.T) {
	w := newClusterWithFastClock(t)
	w.Put("web", func(*clusterpb.ServiceSpec) {})
	w.work()
	lost := w.serving()["v1"]
	w.SetNode(lost.GetNodeId(), clusterpb.NodeStatus_STATE_DOWN)
	w.work()
	w.correctClock()
	w.within(24*time.Hour, "the task on the lost node was not abandoned", func() bool {
		got, ok := w.State.Task(lost.GetId())
		return !ok || lifecycle.Ended(got.GetStatus().GetState())
	})
}
