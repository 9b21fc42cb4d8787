package agent_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/dispatcher/agent"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// TestFindsTheLeader checks which managers are dialed, and in which order, until one accepts the
// session.
func TestFindsTheLeader(t *testing.T) {
	local := func(addr string) func(*agent.Config) { return func(c *agent.Config) { c.Local = addr } }
	tests := map[string]struct {
		managers map[string]*manager
		edit     func(*agent.Config)
		known    []string
		want     string // the managers dialed, in order; the last one has the session
	}{
		"local manager first": {
			map[string]*manager{"m1": {}, "m2": {}, "m3": {}}, local("m2"), []string{"m1", "m2", "m3"}, "m2",
		},
		"local manager is not in the list": {
			map[string]*manager{"m1": {}, "m2": {}}, local("m2"), []string{"m1"}, "m2",
		},
		"local manager is down": {
			map[string]*manager{"m1": {}}, local("m2"), []string{"m1", "m2"}, "m2 m1",
		},
		"one redirect": {
			map[string]*manager{"m1": redirectingManager("m3"), "m3": {}}, nil, []string{"m1"}, "m1 m3",
		},
		"two redirects": {
			map[string]*manager{"m1": redirectingManager("m2"), "m2": redirectingManager("m3"), "m3": {}}, nil, []string{"m1"}, "m1 m2 m3",
		},
		"redirect to a manager that is down": {
			map[string]*manager{"m1": redirectingManager("m9"), "m2": {}}, local("m1"), []string{"m2"}, "m1 m9 m2",
		},
		"redirect without a leader": {
			map[string]*manager{"m1": redirectingManager(""), "m2": {}}, local("m1"), []string{"m2"}, "m1 m2",
		},
		"manager redirects to itself": {
			map[string]*manager{"m1": redirectingManager("m1"), "m2": {}}, local("m1"), []string{"m2"}, "m1 m2",
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			runScene(t, func(s *scene) {
				for addr, m := range tt.managers {
					defer s.manager(addr, m)()
				}
				stop := s.run(tt.edit, tt.known...)
				defer stop()
				time.Sleep(5 * time.Second)
				if got := s.dials(); got != tt.want {
					t.Errorf("dialed %q, want %q", got, tt.want)
				}
				if last := tt.want[strings.LastIndex(tt.want, " ")+1:]; tt.managers[last].connected() != 1 || s.node.View().Sessions != 1 {
					t.Errorf("%s has no session", last)
				}
			})
		})
	}
}

// TestRedirectLoopIsAbandoned checks that the node abandons a redirect loop after three requests. It
// reuses its connection for the second request to the first manager.
func TestRedirectLoopIsAbandoned(t *testing.T) {
	runScene(t, func(s *scene) {
		m1, m2, m3 := redirectingManager("m2"), redirectingManager("m1"), &manager{}
		defer s.manager("m1", m1)()
		defer s.manager("m2", m2)()
		defer s.manager("m3", m3)()
		defer s.run(func(c *agent.Config) { c.Local = "m1" }, "m3")()
		time.Sleep(5 * time.Second)
		if got, want := s.dials(), "m1 m2 m3"; got != want {
			t.Errorf("dialed %q, want %q", got, want)
		}
		if got, want := []int{m1.connected(), m2.connected(), m3.connected()}, []int{2, 1, 1}; !slices.Equal(got, want) {
			t.Errorf("sessions per manager = %v, want %v", got, want)
		}
		if s.node.View().Sessions != 1 {
			t.Error("m3 has no session")
		}
	})
}

// TestNodesTryManagersInRandomOrder checks that each node tries the managers in its own order.
func TestNodesTryManagersInRandomOrder(t *testing.T) {
	first := make(map[string]bool)
	for range 100 {
		runScene(t, func(s *scene) {
			for _, addr := range []string{"m1", "m2", "m3"} {
				defer s.manager(addr, &manager{})()
			}
			defer s.run(nil, "m1", "m2", "m3")()
			first[s.dials()] = true
		})
	}
	if len(first) != 3 {
		t.Errorf("100 nodes dialed only %v first, want all three managers", first)
	}
}

// TestBacksOff checks the backoff between rounds over managers that are down. The backoff must stay below the two lease
// periods (6 s) after which a new leader marks the node down.
func TestBacksOff(t *testing.T) {
	runScene(t, func(s *scene) {
		defer s.run(nil, "m1")()
		time.Sleep(2 * time.Minute)
		s.mu.Lock()
		at := slices.Clone(s.at)
		s.mu.Unlock()
		if len(at) < 40 || len(at) > 130 {
			t.Errorf("%d rounds in two minutes, want one in 1 to 3 s", len(at))
		}
		for i := 1; i < len(at); i++ {
			if wait := at[i] - at[i-1]; wait > 3100*time.Millisecond {
				t.Errorf("round %d came after %v", i, wait)
			}
		}
		if early := at[2] - at[0]; early > time.Second {
			t.Errorf("the third round started after %v, want at most 1s", early)
		}
		// The node finds the recovered manager, and the backoff is reset for the next outage.
		m1 := &manager{}
		down := s.manager("m1", m1)
		time.Sleep(4 * time.Second)
		if m1.connected() != 1 {
			t.Fatal("the manager that came back has no session")
		}
		down()
		m1 = &manager{}
		defer s.manager("m1", m1)()
		time.Sleep(500 * time.Millisecond)
		if m1.connected() != 1 {
			t.Error("the manager that restarted has no session half a second later")
		}
	})
}

// TestUnreachableManagersDoNotDelayRegistration makes connections to six of seven managers hang. The node must retry
// the seventh manager often enough to register within two lease periods after that manager becomes the leader.
func TestUnreachableManagersDoNotDelayRegistration(t *testing.T) {
	for range 10 { // the order is random
		runScene(t, func(s *scene) {
			m1 := &manager{session: redirectingManager("").session}
			down := s.manager("m1", m1)
			gone := []string{"m2", "m3", "m4", "m5", "m6", "m7"}
			s.network.Stall("n1", gone...)
			defer s.network.Heal("n1")
			stop := s.run(nil, append(gone, "m1")...)
			defer stop()
			time.Sleep(2 * time.Minute)
			s.mu.Lock()
			last := time.Duration(0)
			for i, addr := range s.dialed {
				if addr != "m1" {
					continue
				}
				if wait := s.at[i] - last; wait > 5*time.Second {
					t.Errorf("the remaining manager was not dialed for %v, want at most 5s", wait)
				}
				last = s.at[i]
			}
			s.mu.Unlock()
			down()
			m1 = &manager{}
			defer s.manager("m1", m1)()
			time.Sleep(5 * time.Second)
			if m1.connected() != 1 {
				t.Error("the remaining manager has no session")
			}
		})
	}
}

// TestRedirectLoopIsRateLimited uses managers that redirect to each other forever.
func TestRedirectLoopIsRateLimited(t *testing.T) {
	runScene(t, func(s *scene) {
		defer s.manager("m1", redirectingManager("m2"))()
		defer s.manager("m2", redirectingManager("m1"))()
		defer s.run(nil, "m1", "m2")()
		time.Sleep(time.Minute)
		// In a round, the node starts once from each of the two managers, and opens at most three connections each
		// time.
		if n := len(strings.Fields(s.dials())); n > 60*6 {
			t.Errorf("%d connections in a minute", n)
		}
		if s.node.View().Sessions != 0 {
			t.Error("the node established a session with a manager that only redirects")
		}
	})
}

// TestDialFails checks that a Dial error is treated like a manager that is down.
func TestDialFails(t *testing.T) {
	runScene(t, func(s *scene) {
		m2 := &manager{}
		defer s.manager("m2", m2)()
		stop := s.run(func(c *agent.Config) {
			dial := c.Dial
			c.Local = "m1"
			c.Dial = func(ctx context.Context, addr string) (*grpc.ClientConn, error) {
				if addr == "m1" {
					return nil, context.DeadlineExceeded
				}
				return dial(ctx, addr)
			}
		}, "m2")
		defer stop()
		if m2.connected() != 1 {
			t.Error("the other manager has no session")
		}
	})
}

// TestOnlyLargeClustersDelayReconnects moves the leadership in two clusters with a long heartbeat period.
func TestOnlyLargeClustersDelayReconnects(t *testing.T) {
	for window, want := range map[time.Duration]int{0: 1, 1000 * time.Hour: 0} {
		runScene(t, func(s *scene) {
			m1, m2 := &manager{}, &manager{}
			defer s.manager("m1", m1)()
			defer s.manager("m2", m2)()
			defer s.run(nil, "m1")()
			settings := &dispatchpb.Settings{HeartbeatPeriod: durationpb.New(5 * time.Second), ReconnectWindow: durationpb.New(window)}
			m1.send(assignments(&dispatchpb.Assignments{Index: 7, Full: true, Settings: settings}))
			m1.send(redirect("m2"))
			time.Sleep(time.Millisecond)
			if got := m2.connected(); got != want {
				t.Errorf("window %v: %d sessions with the new leader, want %d", window, got, want)
			}
		})
	}
}

// TestGoodbyeSkipsDeadManagerInLargeCluster stops a node that is waiting to reconnect. One manager is dead.
func TestGoodbyeSkipsDeadManagerInLargeCluster(t *testing.T) {
	runScene(t, func(s *scene) {
		m1, known := &manager{}, &list{addrs: []string{"m1"}}
		defer s.manager("m1", m1)()
		stop := s.run(func(c *agent.Config) { c.Managers = known.get })
		defer stop()
		s.network.Stall("n1", "m2")
		defer s.network.Heal("n1")
		known.set("m1", "m2")
		m1.send(assignments(&dispatchpb.Assignments{Index: 7, Full: true, Settings: &dispatchpb.Settings{ReconnectWindow: durationpb.New(time.Hour)}}))
		time.Sleep(time.Millisecond)
		s.network.Break("n1", "m1") // the node now tries m1 last
		time.Sleep(time.Millisecond)
		if stop(); !m1.receivedGoodbye() {
			t.Error("the node stopped without announcing it")
		}
	})
}

func TestLargeClustersRetryLessOften(t *testing.T) {
	runScene(t, func(s *scene) {
		const window, windows = 9 * time.Second, 200
		m1 := &manager{}
		stopManager := s.manager("m1", m1)
		defer s.run(nil, "m1")()
		m1.send(assignments(&dispatchpb.Assignments{Index: 7, Full: true, Settings: &dispatchpb.Settings{ReconnectWindow: durationpb.New(window)}}))
		time.Sleep(time.Millisecond)
		stopManager()
		time.Sleep(windows * window)
		if n := len(strings.Fields(s.dials())); n < windows/2 || n > windows*3/2 {
			t.Errorf("%d connections in %d reconnect windows, want about one in each", n, windows)
		}
	})
}
