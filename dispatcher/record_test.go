package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/dispatcher/lease"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// fakeStore is a store that can accept or reject proposals.
type fakeStore struct {
	st *state.State
	// propose is called for each proposal.
	propose func(changes []*raftpb.Change) error

	mu      sync.Mutex
	written []*raftpb.Change
	tries   int
}

func (s *fakeStore) State() *state.State                { return s.st }
func (s *fakeStore) Subscribe() *raftstore.Subscription { panic("nothing is watched here") }

func (s *fakeStore) Propose(_ context.Context, changes ...*raftpb.Change) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tries++
	if s.propose != nil {
		if err := s.propose(changes); err != nil {
			return err
		}
	}
	s.written = append(s.written, changes...)
	return nil
}

func (s *fakeStore) attemptCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tries
}

// newTestTerm returns a term whose loops are not running.
func newTestTerm(t *testing.T, s *fakeStore) *term {
	t.Helper()
	if s.st == nil {
		s.st = stateOf(t)
	}
	tm := newTerm(t.Context(), Config{Store: s, Log: slog.New(slog.DiscardHandler)})
	t.Cleanup(tm.close)
	return tm
}

func TestRejectedBatchIsNotRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &fakeStore{propose: func([]*raftpb.Change) error { return fmt.Errorf("no such task: %w", errdefs.ErrNotFound) }}
		if ok := newTestTerm(t, s).record(t.Context(), []*raftpb.Change{taskIs("a", lifecycle.Running)}); !ok || s.tries != 1 {
			t.Errorf("record = %t after %d tries, want true after 1", ok, s.tries)
		}
	})
}

func TestBatchIsRetriedUntilQuorumReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		s := &fakeStore{propose: func([]*raftpb.Change) error {
			if time.Since(start) < 10*time.Second {
				return fmt.Errorf("no quorum: %w", errdefs.ErrUnavailable)
			}
			return nil
		}}
		ok := newTestTerm(t, s).record(t.Context(), []*raftpb.Change{taskIs("b", lifecycle.Running)})
		if d := time.Since(start); !ok || len(s.written) != 1 || d > 12*time.Second {
			t.Errorf("record = %t with %d written after %s, want true with 1 within 12s", ok, len(s.written), d)
		}
	})
}

func TestRetriesStopWhenTermEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &fakeStore{propose: func([]*raftpb.Change) error { return errdefs.ErrUnavailable }}
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		start := time.Now()
		if ok := newTestTerm(t, s).record(ctx, []*raftpb.Change{taskIs("a", lifecycle.Failed)}); ok || time.Since(start) > 3*time.Second {
			t.Errorf("record = %t after %s, want false within 3s", ok, time.Since(start))
		}
	})
}

// A node's report is acknowledged as recorded only after it is written.
func TestReportIsRecordedOnceItIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hold := make(chan struct{})
		s := &fakeStore{propose: func([]*raftpb.Change) error { <-hold; return nil }}
		s.st = stateOf(t,
			state.CreateTask(&clusterpb.Task{Id: "a", ServiceId: "web", Desired: lifecycle.Running, Spec: &clusterpb.TaskSpec{}}),
			state.AssignTask("a", "n1", nil))
		tm := newTestTerm(t, s)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { _ = tm.statusLoop(ctx) })
		defer wg.Wait()
		defer cancel()

		sess := newSession("n1", daemon{})
		recorded := func() uint64 { sess.mu.Lock(); defer sess.mu.Unlock(); return sess.out.recorded }
		tm.statuses.put(s.State(), sess, 7, []*dispatchpb.TaskReport{{TaskId: "a", Status: &clusterpb.TaskStatus{State: lifecycle.Running}}})
		written := tm.statuses.putNode(isConnected("n1", "192.0.2.1:5", time.Now()))
		synctest.Wait()
		select {
		case <-written:
			t.Error("the node update was signaled as written before the write")
		default:
		}
		if got := recorded(); got != 0 {
			t.Errorf("recorded up to %d before the write, want 0", got)
		}
		close(hold)
		synctest.Wait()
		<-written
		if got := recorded(); got != 7 {
			t.Errorf("recorded up to %d, want 7", got)
		}
	})
}

func TestReportsOfManyNodesShareLogEntries(t *testing.T) {
	for name, tt := range map[string]struct {
		nodes        int
		interval     time.Duration
		fewest, most int
	}{
		"large and busy":  {nodes: 1000, interval: time.Millisecond, fewest: 10, most: 20},
		"large and quiet": {nodes: 200, interval: 5 * time.Millisecond, fewest: 200, most: 200},
		"small and busy":  {nodes: 60, interval: time.Millisecond, fewest: 24, most: 26},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := reportInTurn(t, tt.nodes, tt.interval)
				if len(s.written) != tt.nodes || s.tries < tt.fewest || s.tries > tt.most {
					t.Errorf("%d reports in %d log entries, want %d in %d to %d", len(s.written), s.tries, tt.nodes, tt.fewest, tt.most)
				}
			})
		})
	}
}

// reportInTurn has one node after the other report a task, to a store whose commits take 2.5 ms.
func reportInTurn(t *testing.T, nodes int, interval time.Duration) *fakeStore {
	t.Helper()
	var changes []*raftpb.Change
	sessions := make(map[string]*session)
	for i := range nodes {
		id := fmt.Sprint("worker", i)
		sessions[id] = newSession(id, daemon{})
		changes = append(changes, state.PutNode(&raftpb.PutNode{Id: id, Spec: &clusterpb.NodeSpec{}, Role: clusterpb.NodeRole_NODE_ROLE_WORKER}),
			state.CreateTask(&clusterpb.Task{Id: id, ServiceId: "web", Desired: lifecycle.Running, Spec: &clusterpb.TaskSpec{}}), state.AssignTask(id, id, nil))
	}
	s := &fakeStore{st: stateOf(t, changes...), propose: func([]*raftpb.Change) error { time.Sleep(2500 * time.Microsecond); return nil }}
	tm := newTestTerm(t, s)
	tm.nodes.byNode = sessions
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = tm.statusLoop(ctx) })
	defer wg.Wait()
	defer cancel()
	for id, sess := range sessions {
		tm.statuses.put(s.st, sess, 1, []*dispatchpb.TaskReport{{TaskId: id, Status: &clusterpb.TaskStatus{State: lifecycle.Running}}})
		time.Sleep(interval)
	}
	time.Sleep(time.Second)
	return s
}

// Updates to a node within a short time merge into one change, with the latest value of each field.
func TestNodeUpdatesAreMerged(t *testing.T) {
	q, now := newStatusQueue(), time.Unix(1000, 0)
	first := q.putNode(isConnected("n1", "192.0.2.1:5", now))
	q.putNode(images("n1", []*clusterpb.NodeImage{{Name: "web"}}))
	second := q.putNode(disconnected("n1", now))
	q.putNode(&raftpb.ObserveNode{Id: "n1", Description: &clusterpb.NodeDescription{Hostname: "one"}})
	last := q.putNode(isConnected("n2", "192.0.2.2:5", now))
	got := make(map[string]*raftpb.ObserveNode)
	taken := q.take(stateOf(t), now)
	for _, c := range taken.changes {
		got[c.GetObserveNode().GetId()] = c.GetObserveNode()
	}
	waits := func(c <-chan struct{}) bool {
		return slices.ContainsFunc(taken.written, func(w chan struct{}) bool { return w == c })
	}
	if len(taken.changes) != 2 || len(taken.written) != 2 || !waits(first) || !waits(second) || !waits(last) || waits(q.putNode(images("n1", nil))) {
		t.Fatalf("%d changes, want 2, and one channel per node shared by all its waiters", len(taken.changes))
	}
	n1 := got["n1"]
	if n1.GetStatus().GetState() != clusterpb.NodeStatus_STATE_DISCONNECTED || len(n1.GetImages().GetImages()) != 1 || n1.GetDescription().GetHostname() != "one" {
		t.Errorf("n1 was stored as %v", n1)
	}
}

func TestRegistrationUpdatesNode(t *testing.T) {
	desc := &clusterpb.NodeDescription{Hostname: "one"}
	image := []*clusterpb.NodeImage{{Name: "web"}}
	node := func(s clusterpb.NodeStatus_State) *clusterpb.Node {
		return &clusterpb.Node{Id: "n1", Description: desc, Images: image, Status: &clusterpb.NodeStatus{State: s}}
	}
	tests := map[string]struct {
		node    *clusterpb.Node
		reg     *dispatchpb.Register
		changed bool
	}{
		"no change":             {node(clusterpb.NodeStatus_STATE_READY), &dispatchpb.Register{Description: desc, Images: image}, false},
		"node was down":         {node(clusterpb.NodeStatus_STATE_DOWN), &dispatchpb.Register{Description: desc, Images: image}, true},
		"node was disconnected": {node(clusterpb.NodeStatus_STATE_DISCONNECTED), &dispatchpb.Register{Description: desc, Images: image}, true},
		"new node":              {&clusterpb.Node{Id: "n1"}, &dispatchpb.Register{Description: desc, Images: image}, true},
		"host name changed":     {node(clusterpb.NodeStatus_STATE_READY), &dispatchpb.Register{Description: &clusterpb.NodeDescription{Hostname: "two"}, Images: image}, true},
		"its images are gone":   {node(clusterpb.NodeStatus_STATE_READY), &dispatchpb.Register{Description: desc}, true},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			got := registered(tt.node, tt.reg, daemon{addr: "192.0.2.1:5"}, time.Unix(1000, 0))
			if (got != nil) != tt.changed {
				t.Fatalf("changes %v, want any: %t", got, tt.changed)
			}
			if tt.changed && (got.GetStatus().GetState() != clusterpb.NodeStatus_STATE_READY || got.GetImages() == nil || got.GetStatus().GetAddr() != "192.0.2.1:5") {
				t.Errorf("changes %v", got)
			}
		})
	}
}

// A node whose registration cannot be written tries another manager.
func TestUncommittedRegistrationReturnsUnavailable(t *testing.T) {
	tests := map[string]struct {
		during func(*term, context.CancelFunc)
		after  time.Duration
		is     func(error) bool
	}{
		"no quorum":            {func(*term, context.CancelFunc) {}, registerTimeout, errdefs.IsUnavailable},
		"another manager wins": {func(tm *term, _ context.CancelFunc) { tm.close() }, 0, errdefs.IsUnavailable},
		"the node disconnects": {func(_ *term, cancel context.CancelFunc) { cancel() }, 0, func(err error) bool { return errors.Is(err, context.Canceled) }},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tm, start := newTestTerm(t, &fakeStore{}), time.Now()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				tt.during(tm, cancel)
				err := tm.register(ctx, "n1", &dispatchpb.Register{}, daemon{})
				if !tt.is(err) || time.Since(start) != tt.after {
					t.Errorf("%v after %s", err, time.Since(start))
				}
			})
		})
	}
}

func TestNoNewSessionAfterTermEnds(t *testing.T) {
	tm := newTestTerm(t, &fakeStore{})
	if !tm.enter() {
		t.Fatal("enter() = false in an open term, want true")
	}
	tm.sessions.Done()
	if tm.close(); tm.enter() {
		t.Error("enter() = true after close, want false")
	}
}

// A leader whose process stalled has missed the heartbeats sent meanwhile.
func TestLeaderStallExtendsLeases(t *testing.T) {
	tests := map[string]struct {
		late time.Duration
		down bool // whether n1 is down; its last heartbeat was 3.5 periods ago
	}{
		"leader on time":       {0, true},
		"leader slightly late": {400 * time.Millisecond, true},
		"leader stalled":       {2 * time.Second, false},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newSessionTable(lease.New(stateOf(t).Nodes(), time.Second, time.Now()), newStatusQueue())
				r.admit(newSession("n1", daemon{}), connected(nil, daemon{}, time.Now()))
				time.Sleep(3500 * time.Millisecond)
				r.leases.SetLeader("", time.Now().Add(-lease.TickPeriod-tt.late)) // its previous tick
				r.tick(time.Now())
				if ids, silence, _ := r.expired(time.Now()); (len(ids) > 0) != tt.down || silence != 3*time.Second {
					t.Errorf("expired nodes = %v after %s, want any: %t", ids, silence, tt.down)
				}
			})
		})
	}
}

// Leases are extended by the time beyond a TickPeriod, so a late leader must not catch up with a shorter sleep.
func TestLateTimerCountsAtEveryTick(t *testing.T) {
	for _, late := range []time.Duration{0, 200 * time.Millisecond, 400 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(70 * time.Millisecond)
			tm := newTestTerm(t, new(fakeStore))
			var ticks []time.Time
			tm.cfg.LastQuorum = func() time.Time {
				time.Sleep(late)
				ticks = append(ticks, time.Now())
				return time.Now()
			}
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			if err := tm.leaseLoop(ctx); err != nil {
				t.Fatal(err)
			}
			if got := ticks[3].Sub(ticks[2]); got != lease.TickPeriod+late {
				t.Errorf("with a timer that is %s late, the ticks are %s apart", late, got)
			}
			if late == 0 && !ticks[2].Equal(ticks[2].Truncate(lease.TickPeriod)) {
				t.Errorf("a punctual tick at %v shares no wake-up", ticks[2])
			}
		})
	}
}

func TestNextLeaseCheckIsWithinOneLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newSessionTable(lease.New(stateOf(t).Nodes(), time.Second, time.Now()), newStatusQueue())
		if _, _, next := r.expired(time.Now()); !next.Equal(time.Now().Add(3 * time.Second)) {
			t.Errorf("without a lease the next check is in %s, want 3s", time.Until(next))
		}
		r.admit(newSession("n1", daemon{}), connected(nil, daemon{}, time.Now()))
		time.Sleep(time.Second)
		if _, _, next := r.expired(time.Now()); !next.Equal(time.Now().Add(2 * time.Second)) {
			t.Errorf("with a lease the next check is in %s, want 2s", time.Until(next))
		}
	})
}

func isConnected(id, addr string, now time.Time) *raftpb.ObserveNode {
	return &raftpb.ObserveNode{Id: id, Status: connected(nil, daemon{addr: addr}, now)}
}

func TestOnlyAGoodbyeIsRecordedAsAnnounced(t *testing.T) {
	now := time.Unix(1000, 0)
	if !disconnected("n1", now).GetStatus().GetAnnounced() {
		t.Error("a graceful disconnect is not announced")
	}
	if presumedStopped("n1", now).GetStatus().GetAnnounced() {
		t.Error("silence after an outage is announced")
	}
}
