package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/muster/muster/internal/dispatch/clustersize"
	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

// observedWorld is a world with a large service, whose census a cache follows.
type observedWorld struct {
	*controltest.World

	cache censusCache
	seen  *state.State
}

func newObservedWorld(t *testing.T) *observedWorld {
	t.Helper()
	w := &observedWorld{World: controltest.New(t), seen: state.NewState()}
	addNodes(t, w.World, "n0 n1 n2")
	w.Put("web", func(*clusterpb.ServiceSpec) {})
	for i := range clustersize.SmallPlan + 1 {
		w.Apply(state.CreateTask(&clusterpb.Task{Id: w.ID(), ServiceId: "web", NodeId: fmt.Sprint("n", i%3), Desired: lifecycle.Running}))
	}
	return w
}

func (w *observedWorld) census() *census {
	refs := make(map[state.Ref]struct{})
	for _, ref := range slices.Concat(w.seen.Refs(), w.State.Refs()) {
		refs[ref] = struct{}{}
	}
	w.cache.observe(control.NewDelta(w.seen, w.State, refs))
	w.seen = w.State
	return w.cache.of(w.State, "web", w.Now)
}

// change makes a random change to a task, or lets time pass.
func (w *observedWorld) change(r *rand.Rand) {
	tasks := slices.Collect(w.State.Tasks())
	task := tasks[len(tasks)-1-r.IntN(8)] // the newest tasks, so that changes meet
	switch r.IntN(7) {
	case 0:
		w.Observe(task, lifecycle.Failed)
	case 1:
		w.Apply(state.SetDesired(task.GetId(), lifecycle.Shutdown, ""))
	case 2:
		w.Apply(state.DeleteTask(task.GetId()))
	case 3:
		w.Apply(state.CreateTask(&clusterpb.Task{Id: w.ID(), ServiceId: "web", Desired: lifecycle.Ready, Hold: true, Predecessor: task.GetId()}))
	case 4, 5:
		w.Apply(state.AssignTask(task.GetId(), fmt.Sprint("n", r.IntN(3)), nil))
	default:
		w.Now = w.Now.Add(time.Minute)
	}
}

func TestCachedCensusEqualsNewOne(t *testing.T) {
	var failed, held int
	for seed := range uint64(10) {
		r, w := rand.New(rand.NewPCG(seed, 0)), newObservedWorld(t)
		first := w.census()
		for step := range 100 {
			for range 1 + r.IntN(3) {
				w.change(r)
			}
			got, want := w.census(), new(censusCache).of(w.State, "web", w.Now)
			if got != first {
				t.Fatalf("seed %d, step %d: the tasks were counted again", seed, step)
			}
			if diff := cmp.Diff(want, got, cmp.AllowUnexported(census{}), protocmp.Transform()); diff != "" {
				t.Fatalf("seed %d, step %d: (-new +cached)\n%s", seed, step, diff)
			}
			failed, held = failed+len(got.failed), held+len(got.held)
		}
	}
	if failed == 0 || held == 0 {
		t.Errorf("the censuses had %d failed and %d held tasks", failed, held)
	}
}

func TestCensusOfRemovedServiceIsDropped(t *testing.T) {
	w := newObservedWorld(t)
	w.census()
	w.Apply(state.DeleteService("web"))
	w.census()
	if len(w.cache.services) > 0 {
		t.Error("the cache still has the service")
	}
}
