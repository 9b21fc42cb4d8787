package update_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
)

func waitConfig(order clusterpb.UpdateConfig_Order, parallelism uint32) *clusterpb.UpdateConfig {
	return &clusterpb.UpdateConfig{FailureAction: clusterpb.UpdateConfig_FAILURE_ACTION_WAIT, Order: order, Parallelism: &parallelism, Monitor: seconds(1)}
}

func sequential(s *clusterpb.ServiceSpec) { s.SlotOrder = clusterpb.ServiceSpec_SLOT_ORDER_SEQUENTIAL }

// live lists the tasks that have a node and have not ended, as SLOT:IMAGE.
func (s *scenario) live() string {
	var list []string
	for t := range s.State.Tasks() {
		if t.GetNodeId() != "" && !lifecycle.Ended(t.GetStatus().GetState()) {
			list = append(list, fmt.Sprintf("%d:%s", t.GetSlot(), pod.Main(t.GetSpec()).GetImage()))
		}
	}
	slices.Sort(list)
	return strings.Join(list, " ")
}

// expectLive runs for a minute, and compares the live tasks.
func (s *scenario) expectLive(want string) {
	s.t.Helper()
	if s.minute(); s.live() != want {
		s.t.Errorf("live tasks: %q, want %q", s.live(), want)
	}
}

// stall keeps the tasks of an image from reaching the given state. Slot 0 matches every slot.
func (s *scenario) stall(image string, slot uint32, before clusterpb.TaskState) {
	s.behave = func(t *clusterpb.Task, next clusterpb.TaskState) clusterpb.TaskState {
		if next == before && pod.Main(t.GetSpec()).GetImage() == image && (slot == 0 || slot == t.GetSlot()) {
			return t.GetStatus().GetState()
		}
		return next
	}
}

func TestWaitKeepsOldTasksAndContinues(t *testing.T) {
	for _, fix := range []string{"v1", "v2", "v3"} { // an undo, a recovery, a newer spec
		s := start(t, 4, waitConfig(clusterpb.UpdateConfig_ORDER_START_FIRST, 2))
		s.failing("v2")
		s.image("v2")
		s.run()
		if u := s.status(); u.GetState() != clusterpb.UpdateStatus_STATE_UPDATING || len(u.GetProgress()) != 2 || s.serving("v1") != 4 ||
			!strings.HasPrefix(rollout.Overdue(u), "not running after 10m") {
			t.Fatalf("%s: the rollout is %v", s.live(), u)
		}
		s.behave = nil
		s.image(fix)
		s.run()
		s.expectLive(strings.ReplaceAll("1:V 2:V 3:V 4:V", "V", fix))
		if u := s.status(); u.GetState() != clusterpb.UpdateStatus_STATE_COMPLETED || rollout.Overdue(u) != "" || s.minServing != 4 {
			t.Errorf("%s: at least %d slots served, and the rollout is %v", fix, s.minServing, u)
		}
	}
}

func TestRecreateWaitsForAllOldTasks(t *testing.T) {
	s := start(t, 2, waitConfig(clusterpb.UpdateConfig_ORDER_STOP_FIRST, 0))
	s.stall("v1", 2, lifecycle.Shutdown)
	s.image("v2")
	s.expectLive("2:v1")
	s.behave = nil
	s.expectLive("1:v2 2:v2")
}

func TestSequentialSlots(t *testing.T) {
	s := start(t, 1, waitConfig(clusterpb.UpdateConfig_ORDER_UNSPECIFIED, 1), sequential)
	s.check = func() {
		started := make(map[uint32]int)
		for task := range s.State.Tasks() {
			if task.GetStatus().GetState() == lifecycle.Running {
				if started[task.GetSlot()]++; started[task.GetSlot()] > 1 {
					t.Fatalf("two tasks run in a slot: %s", s.live())
				}
			}
		}
	}
	s.stall("v1", 2, lifecycle.Running)
	s.scale(4)
	s.expectLive("1:v1 2:v1")
	s.image("v2") // replaces the stuck slot
	s.expectLive("1:v2 2:v2 3:v2 4:v2")

	s.stall("v3", 3, lifecycle.Running)
	s.image("v3")
	s.expectLive("1:v2 2:v2 3:v3 4:v3")
	s.behave = nil
	s.drain("a")
	s.expectLive("1:v3 2:v3 3:v3 4:v3")

	s.stall("v3", 3, lifecycle.Shutdown)
	s.scale(1)
	s.expectLive("1:v3 2:v3 3:v3")
	s.scale(3) // the new task of slot 3 waits for the old one
	s.expectLive("1:v3 2:v3 3:v3")
	s.behave = nil
	if s.minute(); s.serving("v3") != 3 {
		t.Errorf("%d slots serve: %s", s.serving("v3"), s.live())
	}
}

func TestSequentialScaleDownWaitsForUnreadySlots(t *testing.T) {
	for _, tt := range []struct {
		unready  []uint32
		replicas uint32
		want     string
	}{
		{[]uint32{1}, 1, "1:v1 2:v1 3:v1"},
		{[]uint32{2}, 1, "1:v1"},
		{[]uint32{3}, 1, "1:v1"},
		{[]uint32{1, 2}, 0, "1:v1 2:v1"},
	} {
		s := start(t, 3, waitConfig(clusterpb.UpdateConfig_ORDER_UNSPECIFIED, 1), sequential)
		for task := range s.State.Tasks() {
			if slices.Contains(tt.unready, task.GetSlot()) {
				s.Apply(state.ObserveTask(task.GetId(), &clusterpb.TaskStatus{State: lifecycle.Running, Unready: true}))
			}
		}
		s.scale(tt.replicas)
		s.expectLive(tt.want)
		if tt.replicas > 0 {
			s.image("v2") // repairs the remaining slot
			s.expectLive("1:v2")
		}
	}
}

func TestDrainRemovesSlotsThatAwaitTheirScaleDown(t *testing.T) {
	s := start(t, 3, waitConfig(clusterpb.UpdateConfig_ORDER_UNSPECIFIED, 1), sequential)
	for task := range s.State.Tasks() {
		s.Apply(state.ObserveTask(task.GetId(), &clusterpb.TaskStatus{State: lifecycle.Running, Unready: true}))
	}
	s.scale(0)
	s.expectLive("1:v1 2:v1 3:v1")
	for n := range s.State.Nodes() {
		s.drain(n.GetId())
	}
	s.expectLive("")
}

func TestBlockedSpecNeverRuns(t *testing.T) {
	s := start(t, 0, waitConfig(clusterpb.UpdateConfig_ORDER_START_FIRST, 1))
	set := func(image, blocked string) {
		s.Put("web", func(spec *clusterpb.ServiceSpec) {
			pod.Main(spec.GetTask()).Image, spec.Blocked = image, blocked
			replicas(2)(spec)
		})
	}
	s.check = func() {
		if strings.Contains(s.live(), "incomplete") {
			t.Fatalf("a blocked task was scheduled: %s", s.live())
		}
	}
	set("incomplete", "no such ConfigMap")
	s.expectLive("")
	for task := range s.State.Tasks() {
		if task.GetStatus().GetErr() != "no such ConfigMap" {
			t.Errorf("a task is %v", task.GetStatus())
		}
	}
	set("v2", "")
	s.expectLive("1:v2 2:v2")
	set("incomplete", "no such Secret")
	s.drain("a") // replacements keep the unblocked spec, except in the slot that the rollout has reached
	s.minute()
	set("v3", "")
	s.expectLive("1:v3 2:v3")
}

func TestStoppedTaskIsReplacedWhileItStops(t *testing.T) {
	s := start(t, 1, nil, func(spec *clusterpb.ServiceSpec) {
		spec.Task.Restart = &clusterpb.RestartPolicy{Condition: clusterpb.RestartPolicy_CONDITION_NONE}
	})
	s.stall("v1", 0, lifecycle.Shutdown)
	for task := range s.State.Tasks() {
		s.Apply(state.SetDesired(task.GetId(), lifecycle.Shutdown, lifecycle.StoppedByUser))
	}
	if s.until(s.Now.Add(time.Second), func() bool { return false }); s.serving("v1") != 1 {
		t.Errorf("no task serves: %s", s.live())
	}
}
