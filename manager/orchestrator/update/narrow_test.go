package update_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/manager/control/controltest"
	"github.com/muster/muster/manager/orchestrator/fill"
	"github.com/muster/muster/manager/orchestrator/reaper"
	"github.com/muster/muster/manager/orchestrator/update"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// cachingControllers returns the controllers that mark slots. All their tasks get the same ID.
func cachingControllers() []*control.Controller {
	id := func() string { return "next" }
	return []*control.Controller{fill.Controller(id), update.Controller(id, time.Time{}), reaper.Controller()}
}

// observers are controllers that follow the state as in control.Run, and therefore keep their marks.
type observers struct {
	controllers []*control.Controller
	seen        *state.State
}

func newObservers() *observers { return &observers{cachingControllers(), state.NewState()} }

func (o *observers) observe(now *state.State) {
	changed := make(map[state.Ref]struct{})
	for _, ref := range slices.Concat(o.seen.Refs(), now.Refs()) {
		if objectOf(o.seen, ref) != objectOf(now, ref) {
			changed[ref] = struct{}{}
		}
	}
	for _, c := range o.controllers {
		c.Observe(control.NewDelta(o.seen, now, changed))
	}
	o.seen = now
}

func objectOf(s *state.State, ref state.Ref) (m proto.Message) {
	switch ref.Kind {
	case state.KindTask:
		m, _ = s.Task(ref.ID)
	case state.KindService:
		m, _ = s.Service(ref.ID)
	case state.KindNode:
		m, _ = s.Node(ref.ID)
	default:
	}
	return m
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// TestSeededMarksChangeNoPlan runs rollouts with random settings and faults. After each step, a controller that has
// marked slots must plan the same changes and the same delay as a new controller.
func TestSeededMarksChangeNoPlan(t *testing.T) {
	needs.Bulk(t)
	for seed := range uint64(60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			s, o := randomService(t, r), newObservers()
			for range 120 {
				s.disturb(r)
				for _, c := range s.controllers() {
					if r.IntN(2) == 0 {
						o.compare(t, s)
					}
					s.Turn(c)
				}
				s.progress(r)
				s.Now = s.Now.Add(pick(r, 0, time.Second, 3*time.Second))
			}
		})
	}
}

func (o *observers) compare(t *testing.T, s *scenario) {
	t.Helper()
	o.observe(s.State)
	for i, fresh := range cachingControllers() {
		want, wantAgain := fresh.Plan(s.State, "web", s.Now)
		got, again := o.controllers[i].Plan(s.State, "web", s.Now)
		if again != wantAgain || !slices.EqualFunc(got, want, func(a, b *raftpb.Change) bool { return proto.Equal(a, b) }) {
			t.Fatalf("%s with marks: %v, again in %s\nwithout: %v, again in %s", fresh.Name, got, again, want, wantAgain)
		}
	}
}

func randomService(t *testing.T, r *rand.Rand) *scenario {
	t.Helper()
	cfg := &clusterpb.UpdateConfig{
		Parallelism: new(pick[uint32](r, 0, 1, 1, 1, 2, 3)), Order: clusterpb.UpdateConfig_Order(r.IntN(3)),
		FailureAction: clusterpb.UpdateConfig_FailureAction(r.IntN(4)), MaxFailureRatio: pick(r, 0, 0.4),
		Monitor: pick(r, nil, nil, seconds(0), seconds(4), seconds(20)), Delay: seconds(pick(r, 0, 0, 2, 9)),
		Canary: pick[uint32](r, 0, 0, 2), Promote: clusterpb.UpdateConfig_PROMOTE_AUTO,
	}
	replicas, kind := uint32(14), r.IntN(6)
	if kind == 0 {
		replicas, cfg.Canary = 3, 0
	}
	return start(t, replicas, cfg, func(spec *clusterpb.ServiceSpec) {
		spec.Rollback = cfg
		switch kind {
		case 0:
			controltest.Global(spec)
		case 1:
			spec.SlotOrder = clusterpb.ServiceSpec_SLOT_ORDER_SEQUENTIAL
		case 2:
			pod.Main(spec.GetTask()).Readiness = &clusterpb.HealthCheck{Tcp: 80}
		}
	})
}

// progress advances most tasks by one step. Most running tasks have an open port.
func (s *scenario) progress(r *rand.Rand) {
	for t := range s.State.Tasks() {
		if next := controltest.Next(t, s.State.Node); next != t.GetStatus().GetState() && r.IntN(5) > 0 {
			s.Apply(state.ObserveTask(t.GetId(), &clusterpb.TaskStatus{State: next, Containers: []*clusterpb.ContainerStatus{{Listening: r.IntN(4) > 0}}}))
		}
	}
}

// disturb starts another rollout if there is none, and sometimes causes a fault or acts as the user.
func (s *scenario) disturb(r *rand.Rand) {
	task, node := pick(r, slices.Collect(s.State.Tasks())...), pick(r, "a", "b", "c")
	switch is, n := s.status().GetState(), r.IntN(100); {
	case n < 2 && lifecycle.Serving(task):
		s.Observe(task, lifecycle.Failed)
	case n == 2 && lifecycle.Serving(task):
		s.Unready(task)
	case n == 3:
		s.Apply(state.DeleteTask(task.GetId()))
	case n == 4:
		s.SetNode(node, clusterpb.NodeStatus_STATE_DOWN)
	case n == 5:
		s.EditNode(node, func(n *clusterpb.NodeSpec) { n.Availability = clusterpb.NodeSpec_AVAILABILITY_DRAIN })
	case n == 6:
		s.Put("web", func(spec *clusterpb.ServiceSpec) {
			if spec.GetReplicated() != nil {
				spec.GetReplicated().Replicas = 10 + r.Uint32N(8)
			}
		})
	case n == 7 && is == updating:
		s.changeStatus(func(u *clusterpb.UpdateStatus) { u.PausedFrom, u.State = is, paused })
	case n == 8 && is == updating:
		s.changeStatus(func(u *clusterpb.UpdateStatus) { u.Traffic = &clusterpb.TrafficVerdict{Requests: 4, Errors: 2} })
	case n < 30:
		s.SetNode(node, clusterpb.NodeStatus_STATE_READY)
		s.EditNode(node, func(n *clusterpb.NodeSpec) { n.Availability = clusterpb.NodeSpec_AVAILABILITY_ACTIVE })
	case n < 50 && (is == paused || is == rollbackPaused):
		s.changeStatus(s.resume)
	case n < 50 && (s.status() == nil || is == completed || is == rollbackCompleted):
		s.image(fmt.Sprint("v", r.IntN(4)))
	}
}

// TestPlansDoNotGrowWithTheService counts the allocations of a plan in the middle of a rollout.
func TestPlansDoNotGrowWithTheService(t *testing.T) {
	allocations := func(replicas uint32) (counts []float64) {
		s, o := start(t, replicas, &clusterpb.UpdateConfig{Monitor: seconds(1)}), newObservers()
		s.image("v2")
		s.until(s.Now.Add(time.Hour), func() bool { return len(s.status().GetProgress()) > int(replicas)/2 })
		o.observe(s.State)
		for _, c := range o.controllers {
			counts = append(counts, testing.AllocsPerRun(1, func() { c.Plan(s.State, "web", s.Now) }))
		}
		return counts
	}
	small, large := allocations(10), allocations(100)
	for i, c := range cachingControllers() {
		if large[i] > 1.1*small[i] {
			t.Errorf("%s: %v allocations with 100 replicas, %v with 10", c.Name, large[i], small[i])
		}
	}
}
