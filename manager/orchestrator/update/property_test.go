package update_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/muster/muster/manager/control/controltest"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// TestAnyInterleaving interleaves controllers, workers, the clock, faults and the user in any
// order, with leaders that stop in the middle of a plan. It then removes all faults. The rollout
// must finish, with every slot served by one task of the right spec.
func TestAnyInterleaving(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cfg := &clusterpb.UpdateConfig{
			Parallelism:     new(uint32(rapid.IntRange(0, 3).Draw(t, "parallelism"))),
			Order:           clusterpb.UpdateConfig_Order(rapid.IntRange(0, 2).Draw(t, "order")),
			FailureAction:   clusterpb.UpdateConfig_FailureAction(rapid.IntRange(0, 3).Draw(t, "action")),
			Monitor:         seconds(rapid.IntRange(0, 10).Draw(t, "monitor")),
			Delay:           seconds(rapid.IntRange(0, 5).Draw(t, "delay")),
			MaxFailureRatio: rapid.SampledFrom([]float64{0, 0.4}).Draw(t, "ratio"),
			Canary:          uint32(rapid.IntRange(0, 2).Draw(t, "canary")),
			Promote:         clusterpb.UpdateConfig_Promote(rapid.IntRange(0, 2).Draw(t, "promote")),
		}
		paced := rapid.Bool().Draw(t, "paced")
		if paced {
			cfg.Monitor = nil
		}
		replicas, onEach := uint32(4), rapid.Bool().Draw(t, "global")
		if onEach { // a global service has one task per node, so disable canaries
			replicas, cfg.Canary = 3, 0
		}
		s := start(t, replicas, cfg, func(spec *clusterpb.ServiceSpec) {
			spec.Rollback = cfg
			if paced {
				pod.Main(spec.GetTask()).Readiness = &clusterpb.HealthCheck{Tcp: 80}
			}
			if onEach {
				controltest.Global(spec)
			}
		})
		s.check = func() {
			s.checkLimits(t)
			for _, reason := range []string{s.spread(), s.unpromoted()} {
				if reason != "" {
					t.Fatal(reason)
				}
			}
		}
		s.image("v2")
		for range rapid.IntRange(0, 60).Draw(t, "steps") {
			s.act(t)
			s.note()
		}
		s.clearFaultsAndCheck(t)
	})
}

// checkLimits checks that no slot has more than three wanted tasks besides a canary, and that no more
// slots change than the parallelism allows.
func (s *scenario) checkLimits(t *rapid.T) {
	for _, sl := range slot.Group(s.State.TasksOf("web")) {
		own := 0
		for _, task := range sl.Wanted() {
			if !task.GetCanary() {
				own++
			}
		}
		if own > 3 { // an old task, its replacement after a drain, and a task of the new spec
			t.Fatalf("slot %d has %d tasks that should run, want at most 3", sl.Number, own)
		}
	}
	svc := s.Service("web")
	cfg := svc.GetSpec().GetUpdate()
	limit := int(spec.Parallelism(cfg))
	if limit == 0 || cfg.GetCanary() > 0 {
		return
	}
	busy, more := 0, false
	for _, e := range svc.GetUpdate().GetProgress() {
		if e.GetDoneAt() == nil && (cfg.GetMonitor() != nil || e.GetRunningAt() == nil) {
			busy++
		}
		more = more || rollout.Progress(s.seen, e.GetSlot()) == nil
	}
	// Check the limit only if a new slot was started. A slot that finished and then failed is monitored again, even
	// if the number of busy slots then exceeds the limit.
	if s.seen = svc.GetUpdate(); more && busy > limit {
		t.Fatalf("another slot was started with %d changing concurrently, limit %d: %v", busy, limit, svc.GetUpdate())
	}
}

// act performs one random action.
func (s *scenario) act(t *rapid.T) {
	tasks := slices.Collect(s.State.TasksOf("web"))
	var task *clusterpb.Task
	if len(tasks) > 0 {
		task = tasks[rapid.IntRange(0, len(tasks)-1).Draw(t, "task")]
	}
	switch rapid.SampledFrom([]string{
		"plan", "plan", "plan", "plan", "work", "work", "work", "tick", "tick", "fail", "die", "node", "drain", "steer", "scale", "spec",
	}).Draw(t, "act") {
	case "plan":
		s.planPart(t)
	case "work":
		if task == nil {
			return
		}
		s.Observe(task, controltest.Next(task, s.State.Node))
	case "tick":
		s.Now = s.Now.Add(time.Duration(rapid.IntRange(1, 20).Draw(t, "seconds")) * time.Second)
	case "fail":
		if task.GetNodeId() != "" { // otherwise there is no task, or no worker to report it
			s.Observe(task, lifecycle.Failed)
		}
	case "die": // a new leader with no in-memory state
		s.Turn(s.controllers()...)
	case "node":
		s.SetNode(s.anyNode(t), rapid.SampledFrom([]clusterpb.NodeStatus_State{
			clusterpb.NodeStatus_STATE_DOWN, clusterpb.NodeStatus_STATE_READY,
		}).Draw(t, "state"))
	case "drain":
		s.EditNode(s.anyNode(t), func(n *clusterpb.NodeSpec) {
			n.Availability = clusterpb.NodeSpec_Availability(rapid.IntRange(1, 3).Draw(t, "availability"))
		})
	case "steer":
		s.randomUserAction(t)
	case "scale":
		s.Put("web", func(spec *clusterpb.ServiceSpec) {
			if spec.GetGlobal() != nil {
				return
			}
			spec.Mode = &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{
				Replicas: uint32(rapid.IntRange(0, 6).Draw(t, "replicas")),
			}}
		})
	case "spec":
		s.image(fmt.Sprint("v", rapid.IntRange(1, 4).Draw(t, "image")))
	}
}

// planPart applies a prefix of one controller's plan, as if the leader stopped before it proposed
// the rest.
func (s *scenario) planPart(t *rapid.T) {
	controllers := s.controllers()
	c := controllers[rapid.IntRange(0, len(controllers)-1).Draw(t, "controller")]
	key := rapid.SampledFrom(c.Keys(s.State)).Draw(t, "key")
	changes, _ := c.Plan(s.State, key, s.Now)
	if len(changes) > 0 {
		s.Apply(changes[:rapid.IntRange(1, len(changes)).Draw(t, "part")]...)
	}
}

func (s *scenario) anyNode(t *rapid.T) string {
	return rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "node")
}

// randomUserAction pauses, resumes or promotes the rollout as a user would.
func (s *scenario) randomUserAction(t *rapid.T) {
	switch state := s.status().GetState(); {
	case state == paused || state == rollbackPaused:
		s.changeStatus(s.resume)
	case state == canaryWaits && rapid.Bool().Draw(t, "promote"):
		s.changeStatus(promote)
	case state == updating || state == canaryWaits:
		s.changeStatus(func(u *clusterpb.UpdateStatus) { u.PausedFrom, u.State = u.GetState(), paused })
	}
}

// clearFaultsAndCheck clears all faults and checks the final state.
func (s *scenario) clearFaultsAndCheck(t *rapid.T) {
	for _, n := range []string{"a", "b", "c"} {
		s.SetNode(n, clusterpb.NodeStatus_STATE_READY)
		s.EditNode(n, func(spec *clusterpb.NodeSpec) { spec.Availability = clusterpb.NodeSpec_AVAILABILITY_ACTIVE })
	}
	for range 20 {
		s.run()
		s.Now = s.Now.Add(time.Second)
		switch s.status().GetState() {
		case paused, rollbackPaused:
			s.changeStatus(s.resume)
			continue
		case canaryWaits:
			s.changeStatus(promote)
			continue
		case completed, rollbackCompleted:
		default:
			t.Fatalf("the rollout is %v", s.status())
		}
		break
	}
	svc := s.Service("web")
	dates := slot.NewDates(svc, s.State.Node)
	slots := slot.Group(s.State.TasksOf("web"))
	if want, _ := slot.Tally(svc, s.State.TasksOf("web"), s.State); len(slots) != int(want) {
		t.Fatalf("%d slots, want %d", len(slots), want)
	}
	for _, sl := range slots {
		wanted := sl.Wanted()
		if len(wanted) != 1 || !lifecycle.Serving(wanted[0]) || dates.OutOfDate(wanted[0]) {
			t.Fatalf("slot %d has %v\nrollout %v", sl.Number, wanted, svc.GetUpdate())
		}
	}
	for task := range s.State.Tasks() {
		if !lifecycle.Wanted(task) && !lifecycle.Ended(task.GetStatus().GetState()) {
			t.Fatalf("task %v never stopped", task)
		}
	}
	if s.Turn(s.controllers()...) {
		t.Fatalf("the controllers still had changes to make")
	}
}

// TestRolloutPreservesAvailability checks availability during a rollout without failures, at any pace. With
// stop-first, the number of slots that are not serving never exceeds the parallelism. With start-first,
// all slots keep serving.
func TestRolloutPreservesAvailability(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		replicas := rapid.IntRange(1, 12).Draw(t, "replicas")
		limit := rapid.IntRange(1, 4).Draw(t, "parallelism")
		order := clusterpb.UpdateConfig_Order(rapid.IntRange(1, 2).Draw(t, "order"))
		s := start(t, uint32(replicas), &clusterpb.UpdateConfig{
			Parallelism: new(uint32(limit)), Order: order,
			Monitor: seconds(rapid.IntRange(0, 5).Draw(t, "monitor")), Delay: seconds(rapid.IntRange(0, 5).Draw(t, "delay")),
		})
		s.image("v2")
		for s.status().GetState() != completed {
			if rapid.IntRange(0, 3).Draw(t, "which") > 0 {
				s.planPart(t)
			} else if !s.work() && !s.Turn(s.controllers()...) {
				s.Now = s.Now.Add(time.Second)
			}
			s.note()
			if least := replicas - limit; order == startFirst && s.minServing < replicas || s.minServing < least {
				t.Fatalf("only %d of %d slots serve", s.minServing, replicas)
			}
			if s.maxBusy > limit {
				t.Fatalf("%d slots at a time, want %d", s.maxBusy, limit)
			}
		}
	})
}
