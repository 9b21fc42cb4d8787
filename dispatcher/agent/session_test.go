package agent_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/dispatcher/agent"
	"github.com/muster/muster/dispatcher/dispatchertest"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
)

func TestMessagesReachTheHandler(t *testing.T) {
	runScene(t, func(s *scene) {
		m1 := &manager{}
		defer s.manager("m1", m1)()
		defer s.run(nil, "m1")()
		m1.send(assignments(&dispatchpb.Assignments{Index: 7, Full: true}))
		m1.send(&dispatchpb.SessionResponse{Kind: &dispatchpb.SessionResponse_Recorded{Recorded: &dispatchpb.StatusesRecorded{Sequence: 3}}})
		m1.send(&dispatchpb.SessionResponse{Kind: &dispatchpb.SessionResponse_Logs{Logs: &dispatchpb.LogSubscription{Id: "l"}}})
		synctest.Wait()
		v := s.node.View()
		if v.Index != 7 || v.Recorded != 3 || len(v.Logs) != 1 || v.Logs[0].GetId() != "l" {
			t.Errorf("the handler received index %d, recorded %d and logs %v; want 7, 3 and one subscription", v.Index, v.Recorded, v.Logs)
		}
		_, _, received := m1.view()
		if len(received) != 1 || received[0].GetAcknowledge().GetIndex() != 7 {
			t.Errorf("the manager received %v, want an acknowledgement of index 7", received)
		}
	})
}

// TestHeartbeats counts heartbeats over a minute.
func TestHeartbeats(t *testing.T) {
	runScene(t, func(s *scene) {
		m1 := &manager{}
		defer s.manager("m1", m1)()
		defer s.run(nil, "m1")()
		count := func(d time.Duration) int {
			_, before, _ := m1.view()
			time.Sleep(d)
			_, after, _ := m1.view()
			return after - before
		}
		time.Sleep(time.Millisecond)
		if n := count(time.Minute); n != 60 {
			t.Errorf("%d heartbeats in a minute, want one a second", n)
		}
		// An unsolicited heartbeat from the manager is a probe that the node must respond to.
		m1.send(heartbeat())
		if n := count(10 * time.Millisecond); n != 1 {
			t.Errorf("%d heartbeats immediately after a request for one, want 1", n)
		}
		settings := &dispatchpb.Settings{HeartbeatPeriod: durationpb.New(5 * time.Second)}
		m1.send(assignments(&dispatchpb.Assignments{Index: 7, Full: true, Settings: settings}))
		if n := count(61 * time.Second); n != 12 {
			t.Errorf("%d heartbeats in a minute, want one every 5s after the period changed", n)
		}
		if n := m1.connected(); n != 1 {
			t.Errorf("%d sessions, want 1", n)
		}
	})
}

// list holds the current manager addresses.
type list struct {
	mu    sync.Mutex
	addrs []string
}

func (l *list) set(addrs ...string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.addrs = addrs
}

func (l *list) get() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.addrs
}

// TestDisconnectsFromUnresponsiveManager covers connections that die without an error.
func TestDisconnectsFromUnresponsiveManager(t *testing.T) {
	tests := map[string]struct {
		m1     *manager
		before func(*scene) // runs before the node dials
		after  func(*scene) // runs once the node has a session with m1
		within time.Duration
	}{
		"link stalls before connecting": {
			&manager{}, func(s *scene) { s.network.Stall("n1", "m1") }, nil, 1500 * time.Millisecond,
		},
		"no response to the registration": {
			&manager{session: func(str stream) error { <-str.Context().Done(); return nil }}, nil, nil, 5 * time.Second,
		},
		// Writes block here, as they do when the kernel buffer is full. gRPC gives such a connection an
		// additional 5 s to close.
		"link stalls during the session": {
			&manager{}, nil, func(s *scene) { s.network.Stall("n1", "m1") }, (4 + 5) * time.Second,
		},
		"heartbeats are not echoed": {
			&manager{silent: true}, nil, nil, 4 * time.Second,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			runScene(t, func(s *scene) {
				m2, m3 := &manager{}, &manager{}
				defer s.manager("m1", tt.m1)()
				defer s.manager("m2", m2)()
				defer s.manager("m3", m3)()
				defer s.network.Heal("n1")
				if tt.before != nil {
					tt.before(s)
				}
				known := &list{addrs: []string{"m1"}}
				defer s.run(func(c *agent.Config) { c.Managers = known.get })()
				if tt.after != nil {
					if tt.m1.connected() != 1 {
						t.Fatal("no session with m1")
					}
					tt.after(s)
				}
				known.set("m1", "m2", "m3")
				start := time.Now()
				for m2.connected()+m3.connected() == 0 && time.Since(start) < time.Minute {
					time.Sleep(10 * time.Millisecond)
				}
				// m1 must not be retried before the other managers. The node must reach another manager before its
				// lease expires, and a retry of m1 would use up that time.
				if took := time.Since(start); took > tt.within+time.Second {
					t.Errorf("failover to another manager took %v, want at most %v plus one backoff", took, tt.within)
				}
			})
		})
	}
}

// resender resends unrecorded reports in each session, as workers do.
type resender struct {
	*dispatchertest.Worker
	mu       sync.Mutex
	recorded uint64
	sent     bool
	due      chan struct{}
}

func (r *resender) Connected(ctx context.Context, conn grpc.ClientConnInterface) {
	r.mu.Lock()
	r.sent = false
	r.mu.Unlock()
	r.Worker.Connected(ctx, conn)
}

func (r *resender) Outgoing() []*dispatchpb.SessionRequest {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sent || r.recorded >= 1 {
		return nil
	}
	r.sent = true
	return []*dispatchpb.SessionRequest{{Kind: &dispatchpb.SessionRequest_Statuses{Statuses: &dispatchpb.ReportStatuses{
		Sequence: 1, Reports: []*dispatchpb.TaskReport{{TaskId: "t1"}},
	}}}}
}

func (r *resender) Due() <-chan struct{} { return r.due }

func (r *resender) Recorded(sequence uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.recorded = sequence
}

// TestUnrecordedReportsAreResent checks that the handler is polled for outgoing messages at the start of
// each session, without a wakeup.
func TestUnrecordedReportsAreResent(t *testing.T) {
	runScene(t, func(s *scene) {
		m1 := &manager{}
		defer s.manager("m1", m1)()
		node := &resender{Worker: s.node, due: make(chan struct{})}
		defer s.run(func(c *agent.Config) { c.Handler = node }, "m1")()
		reports := func() (n int) {
			_, _, received := m1.view()
			for _, msg := range received {
				n += len(msg.GetStatuses().GetReports())
			}
			return n
		}
		for session := 1; session <= 3; session++ {
			if m1.connected() != session || reports() != session {
				t.Fatalf("session %d: %d sessions with %d reports in all", session, m1.connected(), reports())
			}
			if session == 3 {
				m1.send(&dispatchpb.SessionResponse{Kind: &dispatchpb.SessionResponse_Recorded{Recorded: &dispatchpb.StatusesRecorded{Sequence: 1}}})
				synctest.Wait()
			}
			s.network.Break("n1")
			time.Sleep(time.Second)
		}
		if m1.connected() != 4 || reports() != 3 {
			t.Errorf("%d reports in %d sessions, want none once they were recorded", reports(), m1.connected())
		}
	})
}

// rejectingHandler rejects the first n assignments.
type rejectingHandler struct {
	*dispatchertest.Worker
	n int
}

func (r *rejectingHandler) Assignments(a *dispatchpb.Assignments) error {
	if r.n--; r.n >= 0 {
		return errdefs.ErrFailedPrecondition
	}
	return r.Worker.Assignments(a)
}

// failingHandler fails the first n calls to Register.
type failingHandler struct {
	*dispatchertest.Worker
	n int
}

func (f *failingHandler) Register(ctx context.Context) (*dispatchpb.Register, error) {
	if f.n--; f.n >= 0 {
		return nil, errors.New("no address")
	}
	return f.Worker.Register(ctx)
}

// TestSessionRestartsAfterError checks that an error closes only the current session, and that the next one
// starts soon.
func TestSessionRestartsAfterError(t *testing.T) {
	empty := &dispatchpb.SessionResponse{}
	first := func(resp *dispatchpb.SessionResponse) func(stream) error {
		return func(str stream) error {
			if _, err := str.Recv(); err != nil {
				return err
			}
			return str.Send(resp)
		}
	}
	tests := map[string]struct {
		m1       *manager
		handler  func(*dispatchertest.Worker) agent.Handler
		msg      *dispatchpb.SessionResponse
		sessions int // sessions opened at m1 within a second
		accepted int // accepted sessions among them
	}{
		"nothing goes wrong":               {&manager{}, nil, nil, 1, 1},
		"unknown message kind":             {&manager{}, nil, empty, 1, 1},
		"second Registered message":        {&manager{}, nil, registered(), 1, 1},
		"handler rejects assignments":      {&manager{}, func(w *dispatchertest.Worker) agent.Handler { return &rejectingHandler{w, 1} }, assignments(&dispatchpb.Assignments{Base: 9}), 2, 2},
		"Register fails":                   {&manager{}, func(w *dispatchertest.Worker) agent.Handler { return &failingHandler{w, 1} }, nil, 1, 1},
		"leader steps down":                {&manager{}, nil, redirect(""), 2, 2},
		"first response of unknown kind":   {&manager{session: first(empty)}, nil, nil, 4, 0},
		"first response is not Registered": {&manager{session: first(assignments(&dispatchpb.Assignments{Full: true}))}, nil, nil, 4, 0},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			runScene(t, func(s *scene) {
				defer s.manager("m1", tt.m1)()
				defer s.run(func(c *agent.Config) {
					if tt.handler != nil {
						c.Handler = tt.handler(s.node)
					}
				}, "m1")()
				if tt.msg != nil {
					tt.m1.send(tt.msg)
				}
				time.Sleep(time.Second)
				sessions, accepted := tt.m1.connected(), s.node.View().Sessions
				if accepted != tt.accepted || sessions < min(tt.sessions, 3) || sessions > tt.sessions+2 {
					t.Errorf("%d sessions, %d of them accepted, want about %d and %d", sessions, accepted, tt.sessions, tt.accepted)
				}
			})
		})
	}
}

// TestNewLeaderIsFollowed checks that the node follows an outgoing leader's redirect, even to a
// manager that is not in its list.
func TestNewLeaderIsFollowed(t *testing.T) {
	runScene(t, func(s *scene) {
		m1, m2 := &manager{}, &manager{}
		defer s.manager("m1", m1)()
		defer s.manager("m2", m2)()
		defer s.run(nil, "m1")()
		m1.send(redirect("m2"))
		synctest.Wait()
		if m2.connected() != 1 || s.node.View().Sessions != 2 {
			t.Error("the node did not connect to the new leader immediately")
		}
	})
}

// TestReceivesWhileSendIsBlocked checks that the node keeps receiving while flow control blocks its
// sends to a manager that does not read.
func TestReceivesWhileSendIsBlocked(t *testing.T) {
	runScene(t, func(s *scene) {
		deaf := &manager{session: func(str stream) error {
			if _, err := str.Recv(); err != nil {
				return err
			}
			if err := str.Send(registered()); err != nil {
				return err
			}
			time.Sleep(time.Second)
			for i := range 10 {
				if err := str.Send(assignments(&dispatchpb.Assignments{Index: uint64(i), Full: true})); err != nil {
					return err
				}
				time.Sleep(time.Second)
			}
			return nil
		}}
		defer s.manager("m1", deaf)()
		defer s.run(nil, "m1")()
		for range 5000 { // more than the flow control window
			s.node.Report(1, "a task with a long name that fills what flow control allows", lifecycle.Running)
		}
		time.Sleep(11 * time.Second)
		if v := s.node.View(); v.Index != 9 || v.Sessions != 1 {
			t.Errorf("received index %d in %d sessions, want 9 in 1", v.Index, v.Sessions)
		}
	})
}

// TestHeartbeatsContinueWhileHandlerBlocks checks that a slow handler, such as one blocked on disk,
// stops neither heartbeats nor the switch to the next leader.
func TestHeartbeatsContinueWhileHandlerBlocks(t *testing.T) {
	runScene(t, func(s *scene) {
		m1, m2 := &manager{}, &manager{}
		defer s.manager("m1", m1)()
		defer s.manager("m2", m2)()
		defer s.run(nil, "m1")()
		thaw := s.node.Slow()
		for i := range 30 {
			m1.send(assignments(&dispatchpb.Assignments{Index: uint64(i), Full: true}))
			time.Sleep(time.Second)
		}
		if sessions, beats, _ := m1.view(); sessions != 1 || beats < 29 {
			t.Errorf("%d sessions and %d heartbeats in 30 s", sessions, beats)
		}
		m1.send(redirect("m2"))
		synctest.Wait()
		m2.send(assignments(&dispatchpb.Assignments{Index: 99, Full: true}))
		time.Sleep(10 * time.Second)
		if sessions, beats, _ := m2.view(); sessions != 1 || beats < 9 {
			t.Errorf("%d sessions and %d heartbeats with the next leader", sessions, beats)
		}
		thaw()
		synctest.Wait()
		if got := s.node.View().Messages; len(got) != 2 || got[1].GetIndex() != 99 {
			t.Errorf("received %v after the disk recovered, want two messages ending at index 99", got)
		}
	})
}

// TestLaggingNodeStartsNewSession checks that a lagging node starts a new session once its disk
// responds.
func TestLaggingNodeStartsNewSession(t *testing.T) {
	runScene(t, func(s *scene) {
		m1 := &manager{}
		defer s.manager("m1", m1)()
		defer s.run(nil, "m1")()
		thaw := s.node.Slow()
		for i := range 30 {
			m1.send(assignments(&dispatchpb.Assignments{Index: uint64(i), Full: true}))
			synctest.Wait()
		}
		thaw()
		time.Sleep(time.Second)
		if n := m1.connected(); n != 2 || len(s.node.View().Messages) != 1 {
			t.Errorf("%d sessions and %d messages handled, want 2 and 1", n, len(s.node.View().Messages))
		}
	})
}

func TestGoodbye(t *testing.T) {
	tests := map[string]struct {
		m1       *manager
		stall    bool
		sent     bool
		min, max time.Duration // bounds on the time to stop
	}{
		"recorded immediately": {&manager{}, false, true, 0, 0},
		// The node waits 1 s in the session, then searches 2 s for a manager that records the Goodbye.
		"received but not recorded": {&manager{stubborn: true}, false, true, 3 * time.Second, 3 * time.Second},
		// If writes on a connection block, gRPC waits another 5 s before it closes the connection.
		"stalled link": {&manager{}, true, false, time.Second, 8 * time.Second},
		"no session":   {&manager{session: func(str stream) error { <-str.Context().Done(); return nil }}, false, false, 0, 0},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			runScene(t, func(s *scene) {
				defer s.manager("m1", tt.m1)()
				stop := s.run(nil, "m1")
				time.Sleep(100 * time.Millisecond)
				if tt.stall {
					s.network.Stall("n1")
				}
				took := stop()
				if tt.m1.receivedGoodbye() != tt.sent || took < tt.min || took > tt.max {
					t.Errorf("graceful disconnect = %v after %v, want %v after %v to %v", tt.m1.receivedGoodbye(), took, tt.sent, tt.min, tt.max)
				}
				s.network.Heal("n1")
			})
		})
	}
	t.Run("during backoff", func(t *testing.T) {
		runScene(t, func(s *scene) {
			stop := s.run(nil, "m1")
			time.Sleep(10 * time.Second)
			if took := stop(); took > 0 {
				t.Errorf("the stop took %v", took)
			}
		})
	})
}

// neverDue is a handler whose messages are still pending when the daemon stops.
type neverDue struct{ *dispatchertest.Worker }

func (neverDue) Due() <-chan struct{} { return nil }

func TestPendingMessagesPrecedeTheGoodbye(t *testing.T) {
	runScene(t, func(s *scene) {
		m1 := &manager{}
		defer s.manager("m1", m1)()
		stop := s.run(func(cfg *agent.Config) { cfg.Handler = neverDue{s.node} }, "m1")
		time.Sleep(100 * time.Millisecond)
		s.node.Say(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Images{Images: &dispatchpb.ReportImages{}}})
		stop()
		_, _, received := m1.view()
		if n := len(received); n < 2 || received[n-2].GetImages() == nil || received[n-1].GetGoodbye() == nil {
			t.Errorf("received %v, want the images and then the Goodbye", received)
		}
	})
}
