package control_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/manager/control/controltest"
	"github.com/muster/muster/manager/orchestrator/fill"
	"github.com/muster/muster/manager/orchestrator/reaper"
	"github.com/muster/muster/manager/scheduler"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// slowStore takes 100 ms for each command of a controller, and records the order of the changes.
type slowStore struct {
	*controltest.Store

	changes int
	// created and placed have the positions of those changes, by service.
	created, placed map[string][]int
	// after is called after each command.
	after func()
}

func newSlowStore(t *testing.T) *slowStore {
	t.Helper()
	s := &slowStore{Store: controltest.NewStore(), created: make(map[string][]int), placed: make(map[string][]int), after: func() {}}
	propose(t, s.Store, storetest.Ingress("10.0.0.0/16"))
	return s
}

func (s *slowStore) Propose(ctx context.Context, changes ...*raftpb.Change) error {
	time.Sleep(100 * time.Millisecond)
	for _, c := range changes {
		s.changes++
		if task := c.GetCreateTask().GetTask(); task != nil {
			s.created[task.GetServiceId()] = append(s.created[task.GetServiceId()], s.changes)
		}
		if task, ok := s.State().Task(c.GetAssignTask().GetId()); ok {
			s.placed[task.GetServiceId()] = append(s.placed[task.GetServiceId()], s.changes)
		}
	}
	defer s.after()
	return s.Store.Propose(ctx, changes...)
}

func (s *slowStore) addNode(t *testing.T, memory int64) {
	t.Helper()
	propose(t, s.Store, state.PutNode(&raftpb.PutNode{Id: "n", Role: clusterpb.NodeRole_NODE_ROLE_WORKER, Spec: new(clusterpb.NodeSpec)}),
		state.ObserveNode(&raftpb.ObserveNode{
			Id: "n", Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_READY},
			Description: &clusterpb.NodeDescription{Resources: &clusterpb.Resources{MemoryBytes: memory}},
		}))
}

// addService adds a service whose tasks reserve one byte each.
func (s *slowStore) addService(t *testing.T, name string, replicas uint32, priority int32) {
	t.Helper()
	put := putService(name, replicas)
	put.GetPutService().Spec.Priority = priority
	put.GetPutService().Spec.Task = &clusterpb.TaskSpec{Reservations: &clusterpb.Resources{MemoryBytes: 1}}
	propose(t, s.Store, put)
}

func (s *slowStore) settle(t *testing.T) {
	t.Helper()
	controllers := []*control.Controller{fill.Controller(id.New), scheduler.Controller(), reaper.Controller()}
	if err := run(t, s, func() { time.Sleep(time.Minute) }, controllers...); err != nil {
		t.Fatal(err)
	}
}

func TestSmallServicesDoNotWaitForLargeOnes(t *testing.T) {
	const twoRounds = 2100 // changes
	for name, tt := range map[string]struct {
		services, replicas int
		// pending is set if all tasks exist before the node joins.
		pending bool
	}{
		"many services": {services: 8, replicas: 1000},
		"one service":   {services: 1, replicas: 8000},
		"pending tasks": {services: 2, replicas: 4000, pending: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSlowStore(t)
				for i := range tt.services {
					s.addService(t, fmt.Sprint("large", i), uint32(tt.replicas), 0)
				}
				if tt.pending {
					s.settle(t)
				}
				s.addNode(t, 1<<20)
				added := make(map[string]int)
				s.after = func() {
					if len(added) < 6 {
						small := fmt.Sprint("small", len(added))
						added[small] = s.changes
						s.addService(t, small, 3, 0)
					}
				}
				s.settle(t)
				for small, at := range added {
					if placed := s.placed[small]; len(placed) != 3 || placed[2]-at > twoRounds {
						t.Errorf("%s was added after change %d, and placed by changes %v", small, at, placed)
					}
				}
				for i := range tt.services {
					if got := len(s.placed[fmt.Sprint("large", i)]); got != tt.replicas {
						t.Errorf("large%d has %d placed tasks", i, got)
					}
				}
			})
		})
	}
}

func TestSmallServicesDoNotStarveLargeOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSlowStore(t)
		s.addNode(t, 1<<20)
		// Small services arrive faster than they are placed, until the large ones are complete.
		const most = 120
		added := 0
		s.after = func() {
			for i := 0; i < 3 && added < most && len(s.placed["large1"])+len(s.placed["large2"]) < 4000; i++ {
				added++
				s.addService(t, fmt.Sprint("small", added), 100, 0)
			}
		}
		s.addService(t, "large1", 2000, 0)
		s.addService(t, "large2", 2000, 0)
		s.settle(t)
		if added == most {
			t.Errorf("the large services waited for %d small ones", added)
		}
		if s.created["large2"][0] > s.created["large1"][1000] {
			t.Error("the large services did not take turns")
		}
	})
}

func TestObserveGetsEveryChangeOfATask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSlowStore(t)
		s.addNode(t, 1<<20)
		s.addService(t, "web", 1200, 0)
		var last *state.State
		known := make(map[string]*clusterpb.Task)
		observer := &control.Controller{
			Keys: func(*state.State) []string { return nil }, KeysOf: func(*state.State, state.Ref) []string { return nil },
			Observe: func(d control.Delta) {
				if last != nil && d.Before != last {
					t.Errorf("the delta starts at index %d, want %d", d.Before.Index, last.Index)
				}
				last = d.After
				for taskID, c := range d.Tasks {
					if c.Before != known[taskID] {
						t.Errorf("task %s was %v, want %v", taskID, c.Before, known[taskID])
					}
					known[taskID] = c.After
				}
			},
		}
		if err := run(t, s, func() { time.Sleep(time.Minute) }, fill.Controller(id.New), scheduler.Controller(), observer); err != nil {
			t.Fatal(err)
		}
		for task := range s.State().Tasks() {
			if known[task.GetId()] != task {
				t.Fatalf("the last change of task %s was not observed", task.GetId())
			}
		}
		if len(known) != 1200 {
			t.Errorf("observed %d tasks", len(known))
		}
	})
}

func TestBatchesFollowPriorities(t *testing.T) {
	for _, pending := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := newSlowStore(t)
			s.addService(t, "a-low", 1000, 0)
			s.addService(t, "high", 3000, 1)
			if pending {
				s.addService(t, "small", 3, 0)
				s.settle(t)
			}
			s.addNode(t, 3000)
			s.settle(t)
			if low := slices.Concat(s.placed["a-low"], s.placed["small"]); len(s.placed["high"]) != 3000 || len(low) > 0 {
				t.Errorf("pending: %t: placed %d tasks of high and %d of low priority", pending, len(s.placed["high"]), len(low))
			}
		})
	}
}
