package task

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

// node is the environment of one controller under test.
type node struct {
	t    *testing.T
	fake *executortest.Fake
	size int // of the cluster

	oldFormat, sharedStorage bool
	leaderless               atomic.Bool
	hostStopping             chan struct{}

	mu             sync.Mutex
	reports        []*clusterpb.TaskStatus
	saved          *clusterpb.TaskStatus
	lowWater       uint64
	lowWaterMoved  chan struct{}
	connections    int
	uncountable    error // returned by Connections
	counts         int
	listensAt      time.Time
	otherListeners []uint16

	ctl  *Controller
	stop func() // stops the daemon, not the task
}

func (n *node) Up(context.Context, string) error { return nil }

func (n *node) Known(context.Context, string) {}

func (n *node) Left(ctx context.Context, index uint64) error {
	for {
		n.mu.Lock()
		ok, moved := n.lowWater >= index, n.lowWaterMoved
		n.mu.Unlock()
		if ok {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-moved:
		}
	}
}

func (n *node) raise(lowWater uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lowWater = lowWater
	close(n.lowWaterMoved)
	n.lowWaterMoved = make(chan struct{})
}

func (n *node) Connections(context.Context, []netip.Addr) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.counts++
	return n.connections, n.uncountable
}

func (n *node) setConnections(k int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.connections = k
}

func newNode(t *testing.T) *node {
	t.Helper()
	return &node{t: t, fake: executortest.New(), lowWaterMoved: make(chan struct{})}
}

// order passes a new assignment to the controller.
func (n *node) order(t *clusterpb.Task) { n.ctl.Order(&dispatchpb.TaskAssignment{Task: t}) }

// run starts a controller, as the daemon does.
func (n *node) run(exec executor.Executor, task *clusterpb.Task, status *clusterpb.TaskStatus) {
	ctx, cancel := context.WithCancel(n.t.Context())
	n.hostStopping = make(chan struct{})
	restarter, ok := exec.(executor.Restarter)
	if !ok {
		restarter = n.fake
	}
	n.ctl = New(Config{
		Executor: exec, Mesh: n, Changed: func() {}, Log: slog.New(slog.DiscardHandler),
		Listeners: func(context.Context, string) ([]uint16, error) { return n.otherListeners, nil },
		Freezer:   executortest.Inside{Fake: n.fake}, Nodes: func() int { return n.size },
		Restarter: restarter, RestartsEnabled: func() bool { return !n.oldFormat }, HostStopping: n.hostStopping,
		ReachesLeader: func(context.Context, string) bool { return !n.leaderless.Load() },
		SharesStorage: func(*clusterpb.Task) bool { return n.sharedStorage },
		HostPorts:     func(t *clusterpb.Task) ([]*clusterpb.Port, error) { return t.GetPorts(), nil },
		Save: func(_ string, st *clusterpb.TaskStatus) error {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.saved = st
			return nil
		},
		Report: func(_ string, st *clusterpb.TaskStatus) {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.reports = append(n.reports, st)
		},
	}, &dispatchpb.TaskAssignment{Task: task}, status)
	done := make(chan struct{})
	go func() { defer close(done); n.ctl.Run(ctx) }()
	n.stop = func() { cancel(); <-done }
}

// want compares the states reported so far, in order and without repeats.
func (n *node) want(states string) {
	n.t.Helper()
	synctest.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	var got []string
	for _, r := range n.reports {
		if s := lifecycle.Name(r.GetState()); len(got) == 0 || got[len(got)-1] != s {
			got = append(got, s)
		}
	}
	if s := strings.Join(got, " "); s != states {
		n.t.Errorf("reported %q, want %q", s, states)
	}
}

func (n *node) last() *clusterpb.TaskStatus {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.reports) == 0 {
		return nil
	}
	return n.reports[len(n.reports)-1]
}

func web(desired clusterpb.TaskState) *clusterpb.Task {
	return &clusterpb.Task{
		Id: "t1", Desired: desired, DesiredIndex: 10, Attachments: []*clusterpb.Attachment{{NetworkId: "ingress", Addresses: []string{"10.0.0.2"}}},
		Ports: []*clusterpb.Port{{Published: 80, Target: 80}},
		Spec:  &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "web"}}},
	}
}

var assigned = &clusterpb.TaskStatus{State: lifecycle.Assigned}

func TestLifecycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.run(n.fake, web(lifecycle.Ready), assigned)
		defer func() { n.stop() }()
		n.want("accepted preparing ready")
		n.order(web(lifecycle.Running))
		n.want("accepted preparing ready starting running")
		if !n.ctl.Snapshot().Serving {
			t.Error("a running task is not serving")
		}
		n.fake.End("t1", executor.Exit{Code: 3})
		n.want("accepted preparing ready starting running failed")
		if s := n.last(); s.GetErr() != "exit status 3" || pod.MainStatus(s).GetExitCode() != 3 {
			t.Errorf("ended as %v", s)
		}
		if n.ctl.Snapshot().Serving || n.ctl.Snapshot().Attached {
			t.Error("a failed task still serves or is attached")
		}
		if n.fake.Count("Release", "t1") != 1 || n.fake.Count("Remove", "t1") != 0 {
			t.Error("want the task released and its logs kept")
		}
		n.ctl.Discard()
		synctest.Wait()
		if n.fake.Count("Remove", "t1") != 1 {
			t.Error("a deleted task was not removed")
		}
	})
}

func TestFinalStates(t *testing.T) {
	tests := map[string]struct {
		behaviour executortest.Behaviour
		want, err string
	}{
		"completes":         {executortest.Behaviour{ExitAfter: time.Second}, "accepted preparing ready starting running complete", ""},
		"cannot be pulled":  {executortest.Behaviour{PrepareErr: errors.New("pull web: no such image")}, "accepted preparing rejected", "pull web: no such image"},
		"cannot be started": {executortest.Behaviour{StartErr: errors.New("exec: not found")}, "accepted preparing ready failed", "start: exec: not found"},
		"out of memory": {
			executortest.Behaviour{ExitAfter: time.Second, Exit: executor.Exit{Code: 137, OOMKilled: true}},
			"accepted preparing ready starting running failed", "exit status 137: OOM killed (memory limit reached)",
		},
		"the node is out of memory": {
			executortest.Behaviour{ExitAfter: time.Second, Exit: executor.Exit{Code: 137, OOMKilled: true, NodeOOM: true}},
			"accepted preparing ready starting running failed", "exit status 137: OOM killed (the node ran out of memory)",
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				n.fake.Script("web", tt.behaviour)
				n.run(n.fake, web(lifecycle.Running), assigned)
				defer func() { n.stop() }()
				time.Sleep(5 * time.Second)
				n.want(tt.want)
				if got := n.last().GetErr(); got != tt.err {
					t.Errorf("err %q, want %q", got, tt.err)
				}
			})
		})
	}
}

func TestStopCancelsPreparation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.fake.Script("web", executortest.Behaviour{PrepareDelay: time.Hour})
		n.run(n.fake, web(lifecycle.Running), assigned)
		defer func() { n.stop() }()
		n.want("accepted preparing")
		n.order(web(lifecycle.Remove))
		n.want("accepted preparing shutdown")
	})
}

func TestDiscardStopsImmediatelyWithoutReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.run(n.fake, web(lifecycle.Running), assigned)
		defer func() { n.stop() }()
		synctest.Wait()
		n.setConnections(5)
		n.ctl.Discard()
		n.want("accepted preparing ready starting running")
		if n.fake.Count("Signal", "t1") != 1 || n.fake.Count("Remove", "t1") != 1 {
			t.Errorf("want the task signalled and removed, got %v", n.fake.Calls())
		}
	})
}

func TestHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.fake.Script("web", executortest.Behaviour{
			HealthyAfter: 5 * time.Second, UnhealthyAfter: 60 * time.Second,
			Health: &clusterpb.HealthCheck{
				Test: []string{"CMD", "probe"}, Interval: durationpb.New(2 * time.Second), Timeout: durationpb.New(time.Second),
				StartPeriod: durationpb.New(10 * time.Second), StartInterval: durationpb.New(time.Second), Retries: 2,
			},
		})
		n.run(n.fake, web(lifecycle.Running), assigned)
		defer func() { n.stop() }()
		n.want("accepted preparing ready starting")
		time.Sleep(6 * time.Second)
		n.want("accepted preparing ready starting running")
		before := len(n.reports)
		time.Sleep(30 * time.Second)
		if len(n.reports) != before {
			t.Errorf("%d reports while healthy, want none", len(n.reports)-before)
		}
		n.setConnections(1)
		time.Sleep(27500 * time.Millisecond) // unhealthy at the second failure
		if s := n.last(); s.GetState() != lifecycle.Running || s.GetHealth().GetState() != clusterpb.HealthStatus_STATE_UNHEALTHY {
			t.Errorf("the last report is %v, want running and unhealthy", s)
		}
		if n.ctl.Snapshot().Serving {
			t.Error("an unhealthy task serves")
		}
		time.Sleep(unhealthyDrainTimeout)
		n.want("accepted preparing ready starting running failed")
		if !strings.HasPrefix(n.last().GetErr(), "unhealthy") {
			t.Errorf("err %q, want unhealthy", n.last().GetErr())
		}
		if len(n.fake.Running()) != 0 {
			t.Error("the process is still running")
		}
	})
}

// TestInvalidHealthCheckOutputIsReported checks that a health check result is reported and saved even if its
// output is not valid message text.
func TestInvalidHealthCheckOutputIsReported(t *testing.T) {
	for name, output := range map[string]string{
		"not UTF-8": "\377\376 it works", "cut inside of a character": strings.Repeat("éx", 2100), "terminal escapes": "\x1b[2J\x00",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				n.fake.Script("web", executortest.Behaviour{HealthyAfter: time.Second, Output: output, Health: &clusterpb.HealthCheck{
					Test: []string{"CMD", "probe"}, Interval: durationpb.New(time.Second), Timeout: durationpb.New(time.Second), Retries: 2,
				}})
				n.run(n.fake, web(lifecycle.Running), assigned)
				defer func() { n.stop() }()
				time.Sleep(10 * time.Second)
				for desc, s := range map[string]*clusterpb.TaskStatus{"the report": n.last(), "what is saved": n.saved} {
					if len(s.GetHealth().GetLog()) == 0 {
						t.Fatalf("%s has no results: %v", desc, s)
					}
					if _, err := proto.Marshal(s); err != nil || text.Check(s) != nil {
						t.Errorf("%s cannot be sent: %v", desc, err)
					}
					for _, r := range s.GetHealth().GetLog() {
						if strings.ContainsAny(r.GetOutput(), "\x1b\x00") || len(r.GetOutput()) > text.MaxObserved {
							t.Errorf("%s quotes %q", desc, r.GetOutput())
						}
					}
				}
			})
		})
	}
}

// TestAdoption restarts the daemon around a running task.
func TestAdoption(t *testing.T) {
	tests := map[string]struct {
		meanwhile func(*executortest.Fake)
		want, err string
	}{
		"still running":        {func(*executortest.Fake) {}, "", ""},
		"exited with status 0": {func(f *executortest.Fake) { f.End("t1", executor.Exit{}) }, "complete", ""},
		"exited with an error": {func(f *executortest.Fake) { f.End("t1", executor.Exit{Code: 9}) }, "failed", "exit status 9"},
		"host reboot":          {func(f *executortest.Fake) { f.Reboot() }, "failed", errRebooted.Error()},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				n.run(n.fake, web(lifecycle.Running), assigned)
				synctest.Wait()
				n.stop()
				if len(n.fake.Running()) != 1 {
					t.Fatal("stopping the daemon stopped the task")
				}
				tt.meanwhile(n.fake)
				n.reports = nil
				n.run(n.fake, web(lifecycle.Running), n.saved)
				defer func() { n.stop() }()
				if s := n.ctl.Snapshot(); !s.Serving && tt.want == "" {
					t.Error("the adopted task is not in the mesh immediately")
				}
				n.want(tt.want)
				if got := n.last().GetErr(); got != tt.err {
					t.Errorf("err %q, want %q", got, tt.err)
				}
				if n.fake.Count("Start", "t1") != 1 {
					t.Errorf("started %d times, want once", n.fake.Count("Start", "t1"))
				}
			})
		})
	}
}

// TestAdoptedTaskIsPastItsStartPeriod checks that a daemon restart does not restart the health
// check's start period.
func TestAdoptedTaskIsPastItsStartPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.fake.Script("web", executortest.Behaviour{
			HealthyAfter: time.Second, UnhealthyAfter: 10 * time.Second,
			Health: &clusterpb.HealthCheck{
				Test: []string{"CMD", "probe"}, Interval: durationpb.New(time.Second), Timeout: durationpb.New(time.Second),
				StartPeriod: durationpb.New(time.Hour), StartInterval: durationpb.New(time.Second), Retries: 2,
			},
		})
		n.run(n.fake, web(lifecycle.Running), assigned)
		time.Sleep(5 * time.Second)
		n.want("accepted preparing ready starting running")
		n.stop()
		time.Sleep(10 * time.Second) // it turns unhealthy meanwhile
		n.run(n.fake, web(lifecycle.Running), n.saved)
		defer func() { n.stop() }()
		time.Sleep(20 * time.Second)
		n.want("accepted preparing ready starting running failed")
	})
}
