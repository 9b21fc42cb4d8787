package manager

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/raftstore/state"
)

// fakeElection is manager m1's view of the leadership.
type fakeElection struct {
	mu       sync.Mutex
	isLeader bool
	id, addr string
	deposed  error // the result of VerifyLeader
	elected  wait.Signal
	lookups  int // calls of Leader
}

func (v *fakeElection) Elected() <-chan struct{} { return v.elected }

func (v *fakeElection) VerifyLeader(context.Context) error { return v.deposed }

func (*fakeElection) State() *state.State { return state.NewState() }

func (*fakeElection) ID() string { return "m1" }

func (v *fakeElection) IsLeader() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.isLeader
}

func (v *fakeElection) Leader() (id, addr string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.lookups++
	return v.id, v.addr
}

// setLeader sets the elected leader to id. The "isLeader" argument determines whether m1 acts as the leader.
func (v *fakeElection) setLeader(id string, isLeader bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.id, v.addr, v.isLeader = id, "", isLeader
	if id != "" {
		v.addr = id + ":2377"
		v.elected.Notify()
	}
}

// newTestDirector returns the director of m1, initially with no known leader.
func newTestDirector(t *testing.T) (*director, *fakeElection) {
	t.Helper()
	dial := func(addr string) (*grpc.ClientConn, error) {
		conn, err := grpc.NewClient("passthrough:"+addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err == nil {
			t.Cleanup(func() { _ = conn.Close() })
		}
		return conn, err
	}
	inside, err := dial("inside")
	if err != nil {
		t.Fatal(err)
	}
	v := &fakeElection{elected: wait.NewSignal()}
	return &director{election: v, inside: inside, leader: leaderConn{dial: dial, opened: wait.NewSignal()}}, v
}

// forwarded returns the context of a call that another manager has forwarded.
func forwarded(ctx context.Context, t *testing.T) context.Context {
	t.Helper()
	out, err := call.Forward(call.NewContext(ctx, call.Principal{Kind: call.Local, NodeID: "m2", ClusterID: "c"}))
	if err != nil {
		t.Fatal(err)
	}
	md, _ := metadata.FromOutgoingContext(out)
	return metadata.NewIncomingContext(ctx, md)
}

// TestDirect checks that a call goes to the leader and never loops. A manager that was elected but
// does not act as the leader yet must not forward to itself.
func TestDirect(t *testing.T) {
	for name, tt := range map[string]struct {
		elected   string
		isLeader  bool
		forwarded bool
		want      string // the destination, or the error
		after     time.Duration
	}{
		"leader":                     {"m1", true, false, "inside", 0},
		"leader, forwarded call":     {"m1", true, true, "inside", 0},
		"follower":                   {"m2", false, false, "m2:2377", 0},
		"follower, forwarded call":   {"m2", false, true, "forwarded to a manager that is not the leader", 0},
		"no leader":                  {"", false, false, "no leader now", electionWait},
		"elected but not yet active": {"m1", false, false, "no leader now", electionWait},
		"elected but not yet active, forwarded call": {"m1", false, true, "no leader now", electionWait},
		"still active after another is elected":      {"m2", true, false, "inside", 0},
		"no leader, forwarded call":                  {"", false, true, "no leader now", electionWait},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d, v := newTestDirector(t)
				v.setLeader(tt.elected, tt.isLeader)
				ctx := t.Context()
				if tt.forwarded {
					ctx = forwarded(ctx, t)
				}
				start := time.Now()
				conn, err := d.direct(ctx)
				got := ""
				if err == nil {
					got = conn.Target()
				} else if got = err.Error(); !errdefs.IsUnavailable(err) {
					t.Errorf("got %v, want an unavailable error", err)
				}
				if took := time.Since(start); !strings.Contains(got, tt.want) || took != tt.after {
					t.Errorf("after %v: %q, want %q after %v", took, got, tt.want, tt.after)
				}
			})
		})
	}
}

// TestDirectWaitsForTheElection checks that a call waits briefly for a leader to be elected.
func TestDirectWaitsForTheElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, v := newTestDirector(t)
		v.setLeader("m1", false)
		time.AfterFunc(300*time.Millisecond, func() { v.setLeader("m1", true) })
		if conn, err := d.direct(t.Context()); err != nil || conn != d.inside {
			t.Errorf("got %v", err)
		}
		v.setLeader("", false)
		ctx, cancel := context.WithTimeout(t.Context(), electionPeriod)
		defer cancel()
		if _, err := d.direct(ctx); err == nil || ctx.Err() == nil {
			t.Errorf("direct after the caller canceled: %v", err)
		}
	})
}

// TestCallsToFormerLeaderAreAborted checks that calls to a former leader are cut off as soon as there
// is a new leader, and not before.
func TestCallsToFormerLeaderAreAborted(t *testing.T) {
	for _, next := range []string{"m1", "m3"} {
		synctest.Test(t, func(t *testing.T) {
			d, v := newTestDirector(t)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			done := make(chan error, 1)
			go func() { done <- d.run(ctx) }()
			// kept reports whether the connection survives the next leader check.
			kept := func(conn *grpc.ClientConn) bool {
				<-time.After(leaderPeriod + 1)
				synctest.Wait()
				return conn.GetState() != connectivity.Shutdown
			}
			v.setLeader("m2", false)
			conn, err := d.direct(ctx)
			if err != nil {
				t.Fatal(err)
			}
			if !kept(conn) {
				t.Error("the connection to the current leader was closed")
			}
			v.setLeader("", false)
			if !kept(conn) {
				t.Error("the connection was closed while there is no leader; the old leader may still respond")
			}
			v.setLeader("m1", false)
			if !kept(conn) {
				t.Error("the connection was closed before this manager started acting as the leader")
			}
			v.setLeader(next, next == "m1")
			if kept(conn) {
				t.Errorf("%s is the leader, but the connection to m2 is still open", next)
			}
			cancel()
			if err := <-done; err != nil {
				t.Error(err)
			}
		})
	}
}

func TestIdleFollowerDoesNotPollForTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, v := newTestDirector(t)
		v.setLeader("m2", false)
		if _, err := d.direct(t.Context()); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := d.run(ctx); err != nil {
			t.Fatal(err)
		}
		if v.lookups > 3 {
			t.Errorf("the leader was looked up %d times in a minute without an election", v.lookups)
		}
	})
}

func TestDeposedLeaderServesNoCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, v := newTestDirector(t)
		v.setLeader("m1", true)
		v.deposed = errdefs.ErrUnavailable
		time.AfterFunc(300*time.Millisecond, func() { v.setLeader("m2", false) })
		if conn, err := d.direct(t.Context()); err != nil || conn == d.inside {
			t.Errorf("the call did not go to the new leader: %v", err)
		}
	})
}
