package update_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/muster/muster/manager/control/controltest"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

func reserve(cores int64) func(*clusterpb.ServiceSpec) {
	return func(s *clusterpb.ServiceSpec) { s.Task.Reservations = &clusterpb.Resources{NanoCpus: cores * 1e9} }
}

func onePerNode(s *clusterpb.ServiceSpec) { s.Task.Placement = &clusterpb.Placement{MaxPerNode: 1} }

func hostPort(s *clusterpb.ServiceSpec) {
	s.Ports = []*clusterpb.Port{{Protocol: clusterpb.Port_PROTOCOL_TCP, Target: 80, Published: 80, Mode: clusterpb.Port_MODE_HOST}}
}

func replicas(n uint32) func(*clusterpb.ServiceSpec) {
	return func(s *clusterpb.ServiceSpec) {
		s.Mode = &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: n}}
	}
}

// crowded returns a service with three serving slots and two that no node can take.
func crowded(t *testing.T, cfg *clusterpb.UpdateConfig, limit func(*clusterpb.ServiceSpec)) *scenario {
	t.Helper()
	s := start(t, 3, cfg, limit)
	s.Put("web", replicas(5))
	s.run()
	s.reset()
	return s
}

// withFullNode returns a global service whose task does not fit on node a.
func withFullNode(t *testing.T, cfg *clusterpb.UpdateConfig) *scenario {
	t.Helper()
	s := &scenario{World: controltest.New(t), t: t}
	s.AddNode("a")
	s.Put("hog", func(spec *clusterpb.ServiceSpec) { replicas(1)(spec); reserve(60)(spec) })
	s.run()
	s.AddNode("b")
	s.AddNode("c")
	s.Put("web", func(spec *clusterpb.ServiceSpec) { controltest.Global(spec); reserve(10)(spec); spec.Update = cfg })
	s.run()
	return s
}

func TestUnplacedSlotsDoNotBlock(t *testing.T) {
	cfg := &clusterpb.UpdateConfig{Delay: seconds(10)}
	for name, tt := range map[string]struct {
		start   func(*testing.T) *scenario
		serving string
		within  time.Duration // the delays and monitor periods of the serving slots
	}{
		"global":       {func(t *testing.T) *scenario { t.Helper(); return withFullNode(t, cfg) }, "2", 21 * time.Second},
		"reservations": {func(t *testing.T) *scenario { t.Helper(); return crowded(t, cfg, reserve(40)) }, "3", 36 * time.Second},
		"max per node": {func(t *testing.T) *scenario { t.Helper(); return crowded(t, cfg, onePerNode) }, "3", 36 * time.Second},
		"host port":    {func(t *testing.T) *scenario { t.Helper(); return crowded(t, cfg, hostPort) }, "3", 36 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			s := tt.start(t)
			for _, image := range []string{"v2", "v3"} {
				s.image(image)
				s.until(s.Now.Add(tt.within), func() bool { return false })
				s.expect(completed, tt.serving+" "+image, "update completed")
				for task := range s.State.TasksOf("web") {
					if got := pod.Main(task.GetSpec()).GetImage(); lifecycle.Wanted(task) && got != image {
						t.Errorf("slot %d has image %s, want %s", task.GetSlot(), got, image)
					}
				}
			}
		})
	}
}

func TestUnplacedSlotDoesNotBlockRollback(t *testing.T) {
	s := withFullNode(t, &clusterpb.UpdateConfig{FailureAction: rollBack})
	s.failing("v2")
	s.image("v2")
	s.run()
	s.expect(rollbackCompleted, "2 v1", "exit status 1")
}

func TestSlotUnplacedForAnotherReasonFails(t *testing.T) {
	s := crowded(t, nil, onePerNode)
	s.Put("web", reserve(100))
	s.run()
	s.expect(paused, "3 v1", "insufficient cpu")
}

// If a failed update has left a slot unschedulable, the next rollout must not skip past that slot. Otherwise each
// further attempt would stop one more serving task.
func TestSlotEmptiedByFailedUpdateIsNotDeferred(t *testing.T) {
	s := start(t, 3, nil)
	s.Put("web", reserve(100))
	s.minute()
	s.Observe(slot.Group(s.State.TasksOf("web"))[0].Serving(), lifecycle.Failed)
	s.minute()
	s.expect(updating, "2 v1", "")
	s.image("v2")
	s.run()
	s.expect(paused, "2 v1", "insufficient cpu")
}

func TestDeferredSlotIsMonitoredOncePlaced(t *testing.T) {
	s := crowded(t, &clusterpb.UpdateConfig{Delay: seconds(60)}, onePerNode)
	s.failing("v2", 4, 5)
	s.image("v2")
	s.until(s.Now.Add(30*time.Second), func() bool { return false })
	s.AddNode("d")
	s.run()
	s.expect(paused, "2 v1, 1 v2", "exit status 1")
}

func TestCanarySkipsUnplacedSlot(t *testing.T) {
	cfg := &clusterpb.UpdateConfig{Canary: 1, Promote: clusterpb.UpdateConfig_PROMOTE_AUTO}
	s := withFullNode(t, cfg)
	s.image("v2")
	s.run()
	s.expect(completed, "2 v2", "")
	s.failing("v3")
	s.reset()
	s.image("v3")
	s.run()
	s.expect(rollbackCompleted, "2 v2", "exit status 1")
	if s.minServing != 2 {
		t.Errorf("%d slots served at one time, want 2: the canary proved nothing", s.minServing)
	}
}

func TestUnwellNodeKeepsItsGlobalTask(t *testing.T) {
	s := start(t, 3, nil, controltest.Global)
	s.SetNode("a", clusterpb.NodeStatus_STATE_UNWELL)
	s.image("v2")
	s.run()
	s.expect(completed, "1 v1, 2 v2", "")
	s.SetNode("a", clusterpb.NodeStatus_STATE_READY)
	s.run()
	s.expect(completed, "3 v2", "")
}

// withDownSlot returns a service with a volume per slot, whose first slot waits for a down node. It
// also returns that node.
func withDownSlot(t *testing.T, cfg *clusterpb.UpdateConfig) (s *scenario, node string) {
	t.Helper()
	s = start(t, 3, cfg, func(spec *clusterpb.ServiceSpec) {
		pod.Main(spec.GetTask()).Mounts = []*clusterpb.Mount{{Target: "/data", Source: &clusterpb.Mount_Volume{
			Volume: &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: "data-{{.Task.Slot}}"}},
		}}}
	})
	for task := range s.State.TasksOf("web") {
		nodeVolume := &clusterpb.NodeVolume{Spec: &clusterpb.VolumeSpec{Name: fmt.Sprint("data-", task.GetSlot())}}
		s.Apply(state.ObserveNode(&raftpb.ObserveNode{Id: task.GetNodeId(), Volumes: &raftpb.NodeVolumes{Volumes: []*clusterpb.NodeVolume{nodeVolume}}}))
		if task.GetSlot() == 1 {
			node = task.GetNodeId()
		}
	}
	s.SetNode(node, clusterpb.NodeStatus_STATE_DOWN)
	s.run()
	return s, node
}

func TestStartFirstDoesNotKeepTaskOfDownNode(t *testing.T) {
	s, node := withDownSlot(t, &clusterpb.UpdateConfig{Order: startFirst})
	s.image("v2")
	s.run()
	s.expect(completed, "2 v2", "")
	s.SetNode(node, clusterpb.NodeStatus_STATE_READY)
	s.run()
	s.expect(completed, "3 v2", "")
}

func TestCanarySkipsSlotOfDownNode(t *testing.T) {
	s, _ := withDownSlot(t, &clusterpb.UpdateConfig{Canary: 1})
	s.image("v2")
	s.run()
	s.expect(canaryWaits, "3 v1, 1 v2", "") // the task of the down node is still recorded as running
}

func TestDeferralComparesRejectionCodes(t *testing.T) {
	for cores, want := range map[int64]clusterpb.UpdateStatus_State{100: completed, 1: paused} {
		s := start(t, 0, nil, reserve(100)).withNewestFormat()
		s.Put("web", replicas(1))
		s.run()
		s.AddNode("d") // changes the count in the scheduler's message
		s.Put("web", func(spec *clusterpb.ServiceSpec) {
			spec.Task.Reservations = &clusterpb.Resources{NanoCpus: cores * 1e9, MemoryBytes: 1 << 50}
		})
		s.run()
		if got := s.status().GetState(); got != want {
			t.Errorf("with %d cores and too much memory, the rollout is %s, want %s", cores, got, want)
		}
	}
}
