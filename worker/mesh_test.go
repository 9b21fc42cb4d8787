package worker

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/ingress/ingresstest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// background calls f until the test ends.
func background(t *testing.T, f func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := f(ctx); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() { cancel(); wg.Wait() })
}

// Under constant change, each mesh update is followed by a delay of the same length, at most 20 ms. Updates that take
// up to 20 ms therefore use half of the time.
func TestMeshUpdatesUseAtMostHalfTheTime(t *testing.T) {
	tests := map[string]struct {
		cost time.Duration // time to compute the desired state
		want int           // updates per second under constant change
	}{
		"cheap":  {5 * time.Millisecond, 100},
		"costly": {20 * time.Millisecond, 25},
		"slow":   {80 * time.Millisecond, 10},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				plane := ingresstest.New()
				m := newMesh(plane, nil)
				background(t, func(ctx context.Context) error {
					return m.run(ctx, func() *ingress.Want {
						time.Sleep(tt.cost)
						m.due.Notify() // something changed meanwhile
						return &ingress.Want{}
					})
				})
				time.Sleep(time.Second + time.Microsecond)
				if got := len(plane.Wants()); got != tt.want {
					t.Errorf("desired state was set %d times in a second, want %d", got, tt.want)
				}
			})
		})
	}
}

// A burst costs at most two rounds: one at its first change and one after its last.
func TestBurstOfMeshChangesIsBatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plane := ingresstest.New()
		m := newMesh(plane, nil)
		var known atomic.Bool
		background(t, func(ctx context.Context) error {
			return m.run(ctx, func() *ingress.Want {
				time.Sleep(time.Millisecond)
				if !known.Load() {
					return nil
				}
				return &ingress.Want{}
			})
		})
		time.Sleep(time.Second)
		if got := len(plane.Wants()); got != 0 {
			t.Errorf("desired state was set %d times before the node had an identity", got)
		}
		known.Store(true)
		for range 100 {
			m.due.Notify()
		}
		time.Sleep(time.Second)
		if got := len(plane.Wants()); got < 1 || got > 2 {
			t.Errorf("desired state was set %d times for simultaneous changes, want 1 or 2", got)
		}
		before := len(plane.Wants())
		time.Sleep(time.Hour)
		if got := len(plane.Wants()); got != before {
			t.Errorf("desired state was set %d more times although nothing changed", got-before)
		}
	})
}

// A task waits for the node's network until a timeout. It then proceeds and fails with the actual
// error.
func TestTaskWaitsForTheNetwork(t *testing.T) {
	tests := map[string]struct {
		after time.Duration // until the network is up; never if negative
		end   time.Duration // the task's timeout; none if 0
		want  time.Duration
		err   error
	}{
		"network already up":     {0, 0, 0, nil},
		"network comes up later": {5 * time.Second, 0, 5 * time.Second, nil},
		"network never comes up": {-1, 0, upTimeout, nil},
		"task canceled":          {-1, time.Second, time.Second, context.DeadlineExceeded},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, ctx := newMesh(ingresstest.New(), nil), t.Context()
				switch {
				case tt.after == 0:
					m.up.set()
				case tt.after > 0:
					time.AfterFunc(tt.after, m.up.set)
				}
				if tt.end > 0 {
					short, cancel := context.WithTimeout(ctx, tt.end)
					defer cancel()
					ctx = short
				}
				start := time.Now()
				if err := m.Up(ctx, "t1"); !errors.Is(err, tt.err) || time.Since(start) != tt.want {
					t.Errorf("%v after %s, want %v after %s", err, time.Since(start), tt.err, tt.want)
				}
			})
		})
	}
}

// The low-water mark never decreases, even if a new leader reports a lower one.
func TestLowWaterMarkOnlyRises(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(ingresstest.New(), nil)
		var reached atomic.Int64
		var wg sync.WaitGroup
		for _, index := range []uint64{0, 3, 5, 5, 9} {
			wg.Go(func() {
				if err := m.Left(t.Context(), index); err != nil {
					t.Error(err)
				}
				reached.Add(1)
			})
		}
		for _, step := range []struct {
			mark uint64
			want int64 // how many of the five waits have returned
		}{{0, 1}, {3, 2}, {1, 2}, {4, 2}, {5, 4}, {0, 4}, {12, 5}} {
			m.lowWater.raise(step.mark)
			synctest.Wait()
			if got := reached.Load(); got != step.want {
				t.Errorf("after mark %d, %d waits returned, want %d", step.mark, got, step.want)
			}
		}
		wg.Wait()
		if err := m.Left(t.Context(), 9); err != nil {
			t.Errorf("Left for an index already reached = %v", err)
		}
	})
}

func TestLowWaterMarkWaitErrorNamesIndex(t *testing.T) {
	m := newMesh(ingresstest.New(), nil)
	m.lowWater.raise(7)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err := m.Left(ctx, 8)
	if !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "index 8, they are at 7") {
		t.Errorf("error %v", err)
	}
}

// TestTaskWaitsForNetworkPolicy checks that a task with a network policy gets no network and runs no process
// until the policy is in the kernel. Other tasks do not wait.
func TestTaskWaitsForNetworkPolicy(t *testing.T) {
	withMachine(t, func(m *machine) {
		applied := m.plane.Applied
		m.plane.Applied = nil // the kernel update is delayed
		in := func(id, service string) *clusterpb.Task {
			task := web(id, lifecycle.Running)
			task.ServiceId = service
			task.Attachments = append(task.Attachments, &clusterpb.Attachment{NetworkId: "x1", Addresses: []string{"10.1.0." + id[1:]}})
			return task
		}
		index := m.manager.Assign("n1", &dispatchpb.Assignments{
			Tasks:    []*dispatchpb.TaskAssignment{{Task: in("t1", "db")}, {Task: in("t2", "web")}},
			Services: []*dispatchpb.MeshService{{ServiceId: "db", NetworkId: "x1", Guarded: true}, {ServiceId: "web", NetworkId: "x1"}},
			Settings: &dispatchpb.Settings{SelfIndex: 1, Managers: []string{"m1"}},
		})
		m.settle()
		m.worker.Applied(index - 1) // the previous update
		m.settle()
		if n := m.fake.Count("Prepare", "t1"); n != 0 {
			t.Error("the task got a network before its network policy was applied")
		}
		m.wantState("t2", lifecycle.Running)
		applied(index)
		m.settle()
		m.wantState("t1", lifecycle.Running)
	})
}
