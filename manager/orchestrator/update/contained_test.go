package update_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
)

// taken records which slots have been started so far by the rollout of one spec version.
type taken struct {
	version uint64
	slots   map[uint32]bool
	// free is set if the service had no slots, so the rollout had nothing to update.
	free bool
}

// refresh updates w from the current service and slots.
func (w *taken) refresh(svc *clusterpb.Service, slots []slot.Slot) {
	if w.version != svc.GetSpecVersion() {
		*w = taken{version: svc.GetSpecVersion()}
	}
	before := w.slots
	w.slots = make(map[uint32]bool)
	for _, sl := range slots {
		w.slots[sl.Number] = before[sl.Number] || w.free || rollout.HasBegun(svc, sl.Number)
	}
	w.free = len(slots) == 0 && !rollout.IsHeld(svc)
}

// spread returns a failure message if the new spec has spread to a slot too early, and "" otherwise. Until the
// rollout is over, a slot may run the new spec only after the rollout has started that slot. Until promotion, only
// canaries may run it. Rollbacks are not checked: their target spec is proven, so a slot that is not serving may get
// that spec early.
func (s *scenario) spread() string {
	svc, slots := s.Service("web"), slot.Group(s.State.TasksOf("web"))
	s.taken.refresh(svc, slots)
	is := svc.GetUpdate().GetState()
	if rollout.IsOver(is) || rollout.IsRollback(is) {
		return ""
	}
	for _, sl := range slots {
		for _, t := range sl.Wanted() {
			switch {
			case t.GetSpecVersion() != svc.GetSpecVersion() || t.GetCanary():
			case rollout.IsAtCanaries(svc):
				return fmt.Sprintf("task %s of slot %d has the new spec but is not a canary", t.GetId(), sl.Number)
			case !s.taken.slots[sl.Number]:
				return fmt.Sprintf("task %s has the new spec, but the rollout has not started its slot %d", t.GetId(), sl.Number)
			}
		}
	}
	return ""
}

// unpromoted returns a failure message if a rollout with canaries completed without promotion, and "" otherwise. A
// rollout that changes nothing needs no promotion. When such a rollout completes, no task has the rollout's
// spec_version.
func (s *scenario) unpromoted() string {
	svc := s.Service("web")
	u := svc.GetUpdate()
	if s.ended == svc.GetSpecVersion() || u.GetState() != completed {
		return ""
	}
	s.ended = svc.GetSpecVersion()
	if u.GetPromoted() || svc.GetSpec().GetUpdate().GetCanary() == 0 {
		return ""
	}
	slots := slot.Group(s.State.TasksOf("web"))
	for _, sl := range slots {
		for _, t := range sl.Wanted() {
			if t.GetSpecVersion() == s.ended {
				return fmt.Sprintf("the rollout completed without promotion, but task %s has its spec version: %v", t.GetId(), u)
			}
		}
	}
	back := rollout.Retreat(svc)
	if len(slots) == 0 && back != nil && pod.Main(back.GetSpec().GetTask()).GetImage() != pod.Main(svc.GetSpec().GetTask()).GetImage() {
		return fmt.Sprintf("the rollout of a service without replicas completed without promotion: %v", u)
	}
	return ""
}

// disturbances are events that create replacement tasks independently of the rollout.
var disturbances = map[string]func(s *scenario){
	"a drain": func(s *scenario) {
		s.EditNode("a", func(n *clusterpb.NodeSpec) { n.Availability = clusterpb.NodeSpec_AVAILABILITY_DRAIN })
	},
	"a node that is down": func(s *scenario) { s.SetNode("a", clusterpb.NodeStatus_STATE_DOWN) },
	"a node that is relabelled": func(s *scenario) {
		s.EditNode("a", func(n *clusterpb.NodeSpec) { n.Labels = map[string]string{"disk": "hdd"} })
	},
	"failures": func(s *scenario) {
		for t := range s.State.TasksOf("web") {
			if pod.Main(t.GetSpec()).GetImage() == "v1" && lifecycle.Serving(t) {
				s.Observe(t, lifecycle.Failed)
			}
		}
	},
	"scaling": func(s *scenario) { s.scale(9) },
	"scaling to nothing and back": func(s *scenario) {
		s.scale(0)
		s.until(s.Now.Add(time.Second), func() bool { return false })
		s.scale(6)
	},
}

func (s *scenario) scale(replicas uint32) {
	s.Put("web", func(spec *clusterpb.ServiceSpec) {
		spec.Mode = &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: replicas}}
	})
}

// TestUnstartedSlotsKeepTheirSpec checks that until a rollout is over, only the rollout gives a slot the new
// spec. Tasks that other controllers create in unstarted slots must keep the old spec.
func TestUnstartedSlotsKeepTheirSpec(t *testing.T) {
	held := map[string]struct {
		cfg  *clusterpb.UpdateConfig
		hold func(s *scenario)
		want clusterpb.UpdateStatus_State
	}{
		"under way":                  {&clusterpb.UpdateConfig{Monitor: seconds(60)}, func(*scenario) {}, updating},
		"paused":                     {&clusterpb.UpdateConfig{Monitor: seconds(60)}, func(s *scenario) { s.changeStatus(pause) }, paused},
		"canaries waiting":           {&clusterpb.UpdateConfig{Canary: 1, Monitor: seconds(5)}, func(*scenario) {}, canaryWaits},
		"blue-green waiting":         {&clusterpb.UpdateConfig{Canary: 6, Monitor: seconds(5)}, func(*scenario) {}, canaryWaits},
		"paused in the canary phase": {&clusterpb.UpdateConfig{Canary: 1, Monitor: seconds(5)}, func(s *scenario) { s.changeStatus(pause) }, paused},
	}
	for stage, h := range held {
		for name, disturb := range disturbances {
			if stage == "under way" && name == "scaling to nothing and back" {
				continue // with no slots left, the rollout completes
			}
			t.Run(stage+", "+name, func(t *testing.T) {
				s := start(t, 6, h.cfg, func(spec *clusterpb.ServiceSpec) {
					spec.Task.Placement = &clusterpb.Placement{Constraints: []string{"node.labels.disk!=hdd"}}
				})
				s.image("v2")
				s.until(s.Now.Add(20*time.Second), func() bool { return false })
				h.hold(s)
				s.check = func() {
					if reason := s.spread(); reason != "" {
						t.Fatal(reason)
					}
				}
				disturb(s)
				s.until(s.Now.Add(30*time.Second), func() bool { return false })
				want := int(s.Service("web").GetSpec().GetReplicated().GetReplicas())
				if got := s.serving(""); got != want || s.status().GetState() != h.want {
					t.Errorf("%d slots serve, want %d; the rollout is %v", got, want, s.status())
				}
				if stage == "paused in the canary phase" || stage == "paused" {
					s.changeStatus(s.resume)
				}
				s.run()
				if s.status().GetState() == canaryWaits {
					s.changeStatus(promote)
					s.run()
				}
				s.expect(completed, fmt.Sprintf("%d v2", want), "update completed")
			})
		}
	}
}
