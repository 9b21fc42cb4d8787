package task

import (
	"cmp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

type behaviour = executortest.Behaviour

func everySecond(line string) *clusterpb.HealthCheck {
	return &clusterpb.HealthCheck{
		Test: []string{"CMD-SHELL", line}, Interval: durationpb.New(time.Second), StartPeriod: durationpb.New(10 * time.Second), Retries: 2,
	}
}

// webPod has a sidecar with a liveness check, an init container that needs it, and
// another sidecar.
func webPod(desired clusterpb.TaskState) *clusterpb.Task {
	t := web(desired)
	t.Spec.Containers = append(t.Spec.Containers,
		&clusterpb.ContainerSpec{Name: "proxy", Role: pod.Sidecar, Image: "proxy", Health: everySecond("alive")},
		&clusterpb.ContainerSpec{Name: "setup", Role: pod.Init, Image: "setup"},
		&clusterpb.ContainerSpec{Name: "logs", Role: pod.Sidecar, Image: "logs"})
	return t
}

// newPodNode returns a node on which each phase of webPod takes two seconds.
func newPodNode(t *testing.T) *node {
	t.Helper()
	n := newNode(t)
	n.fake.Script("proxy", behaviour{HealthyAfter: 2 * time.Second, StopDelay: 2 * time.Second})
	n.fake.Script("setup", behaviour{ExitAfter: 2 * time.Second})
	n.fake.Script("logs", behaviour{StopDelay: 2 * time.Second})
	n.fake.Script("web", behaviour{StopDelay: 2 * time.Second})
	return n
}

// calls lists the containers for which a method was called, in order.
func (n *node) calls(method string) (names []string) {
	for _, c := range n.fake.Calls() {
		if _, name, _ := strings.Cut(c.TaskID, "."); c.Method == method {
			names = append(names, cmp.Or(name, pod.MainName))
		}
	}
	return names
}

func TestPodStartsAndStopsInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPodNode(t)
		n.raise(10)
		n.run(n.fake, webPod(lifecycle.Running), assigned)
		defer func() { n.stop() }()
		phase := func(running, message string) {
			t.Helper()
			time.Sleep(time.Second / 2)
			if got := strings.Join(n.fake.Running(), " "); got != running || n.last().GetMessage() != message {
				t.Errorf("running containers = %q, message = %q, want %q and %q", got, n.last().GetMessage(), running, message)
			}
			time.Sleep(3 * time.Second / 2)
		}
		phase("t1.proxy", "waiting for sidecar proxy")
		phase("t1.proxy t1.setup", "waiting for init container setup")
		phase("t1 t1.logs t1.proxy", "")
		n.order(webPod(lifecycle.Shutdown))
		phase("t1 t1.logs t1.proxy", "")
		phase("t1.logs t1.proxy", "")
		phase("t1.proxy", "")
		n.want("accepted preparing ready starting running shutdown")
		if got := strings.Join(n.calls("Release"), " "); got != "logs setup proxy main" {
			t.Errorf("released %q, want all, and the main container last", got)
		}
	})
}

// TestPodFinalStateSurvivesDaemonRestart checks that a pod reaches the same final state and starts nothing twice, no
// matter when the daemon restarts. After each restart, the runtime is briefly unavailable.
func TestPodFinalStateSurvivesDaemonRestart(t *testing.T) {
	const all = "proxy setup logs main"
	exits := func(code int32) behaviour {
		return behaviour{ExitAfter: 3 * time.Second, Exit: executor.Exit{Code: code}}
	}
	for name, tt := range map[string]struct {
		image        string
		does         behaviour
		started, err string
		code         int32
	}{
		"main completes":          {"web", exits(0), all, "", 0},
		"main fails":              {"web", exits(3), all, "exit status 3", 3},
		"main cannot start":       {"web", behaviour{StartErr: errOther}, all, "start: no such image", 0},
		"init fails":              {"setup", exits(4), "proxy setup", "init container setup: exit status 4", 4},
		"sidecar fails":           {"logs", exits(5), all, "sidecar logs: exit status 5", 5},
		"sidecar completes":       {"logs", exits(0), all, "sidecar logs: exit status 0: it must keep running as long as the main container", 0},
		"sidecar turns unhealthy": {"proxy", behaviour{UnhealthyAfter: 6 * time.Second, Output: "is\nstuck\n"}, all, "sidecar proxy: unhealthy: is stuck", 0},
		"sidecar has no image":    {"logs", behaviour{PrepareErr: errOther}, "", "sidecar logs: no such image", 0},
	} {
		t.Run(name, func(t *testing.T) {
			for at := time.Second / 2; at < 15*time.Second; at += time.Second {
				synctest.Test(t, func(t *testing.T) {
					n := newPodNode(t)
					n.fake.Script(tt.image, tt.does)
					n.run(n.fake, webPod(lifecycle.Running), assigned)
					time.Sleep(at)
					n.stop()
					n.run(&unavailableRuntime{n.fake, time.Now().Add(time.Second / 4)}, webPod(lifecycle.Running), n.saved)
					defer func() { n.stop() }()
					time.Sleep(time.Minute)
					s := n.last()
					if !lifecycle.EndedByItself(s.GetState()) || lifecycle.IsFailure(s.GetState()) != (tt.err != "") || s.GetErr() != tt.err || pod.ExitCode(s) != tt.code {
						t.Errorf("restart at %s: ended as %v", at, s)
					}
					if got := strings.Join(n.calls("Start"), " "); got != tt.started {
						t.Errorf("restart at %s: started %q, want %q", at, got, tt.started)
					}
					if left, killed := n.fake.Running(), n.calls("Kill"); len(left)+len(killed) > 0 {
						t.Errorf("restart at %s: %v still run, %v were killed", at, left, killed)
					}
				})
			}
		})
	}
}

func TestJobMayStopItsSidecar(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPodNode(t)
		n.fake.Script("logs", behaviour{ExitAfter: time.Second})
		n.fake.Script("web", behaviour{ExitAfter: time.Second + mainExitGracePeriod/2})
		n.run(n.fake, webPod(lifecycle.Running), assigned)
		defer func() { n.stop() }()
		time.Sleep(time.Minute)
		n.want("accepted preparing ready starting running complete")
	})
}

func TestPodStopsDuringInit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPodNode(t)
		n.run(n.fake, webPod(lifecycle.Running), assigned)
		defer func() { n.stop() }()
		time.Sleep(3 * time.Second)
		n.order(webPod(lifecycle.Shutdown))
		time.Sleep(3 * time.Second)
		n.want("accepted preparing ready starting shutdown")
		if got := strings.Join(n.calls("Start"), " "); got != "proxy setup" || pod.StatusAt(n.last(), 2).GetState() != pod.Stopped {
			t.Errorf("started %q and ended as %v", got, n.last())
		}
	})
}

// TestReadiness checks that any container's readiness check removes the task from the mesh and adds it back, even
// across daemon restarts. A failed readiness check never stops the task.
func TestReadiness(t *testing.T) {
	for i, want := range []string{"not ready: busy", "sidecar proxy: not ready: busy"} {
		synctest.Test(t, func(t *testing.T) {
			n, task := newPodNode(t), webPod(lifecycle.Running)
			c, id, busy := pod.At(task.GetSpec(), i), pod.Narrow(task, i).GetId(), behaviour{Failing: "ready", Output: "busy"}
			c.Readiness = everySecond("ready")
			n.fake.Script(c.GetImage(), busy)
			n.run(n.fake, task, assigned)
			defer func() { n.stop() }()
			settles := func(message string) {
				t.Helper()
				time.Sleep(time.Minute)
				n.stop()
				n.run(n.fake, task, n.saved)
				if s := n.ctl.Snapshot(); s.Serving != (message == "") || s.Status.GetMessage() != message {
					t.Errorf("serving %t as %v, want the message %q", s.Serving, s.Status, message)
				}
				time.Sleep(time.Minute)
				before := n.last()
				if time.Sleep(time.Minute); n.last() != before {
					t.Errorf("reported %v although nothing changed", n.last())
				}
			}
			settles(want)
			n.want("accepted preparing ready starting")
			n.fake.Change(id, behaviour{})
			settles("")
			n.fake.Change(id, busy)
			settles(want)
			n.fake.Change(id, behaviour{})
			settles("")
			n.want("accepted preparing ready starting running")
		})
	}
}
