package task

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/task/listening"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor/executortest"
)

// Silent implements Mesh. From listensAt on, the task listens on port 80 only.
func (n *node) Silent(_ context.Context, _ string, ports []uint16) ([]uint16, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Now().Before(n.listensAt) {
		return ports, nil
	}
	return slices.DeleteFunc(slices.Clone(ports), func(p uint16) bool { return p == 80 }), nil
}

// TestTaskIsRunningOnceItListens checks that a task without a health check gets traffic once it listens on its
// published port. If it never listens, its status message reports the missing listener.
func TestTaskIsRunningOnceItListens(t *testing.T) {
	for name, tt := range map[string]struct {
		after, running time.Duration
		message        string
		ports          []*clusterpb.Port
		exposed        []uint16 // ports that the image exposes, for a task reached through DNS
	}{
		"immediately":                           {0, 0, "", web(lifecycle.Running).GetPorts(), nil},
		"later":                                 {2 * time.Second, 2250 * time.Millisecond, "", web(lifecycle.Running).GetPorts(), nil},
		"never":                                 {time.Hour, listenTimeout, "nothing in it listens on 80/tcp after 10s; it receives connections anyway", web(lifecycle.Running).GetPorts(), nil},
		"udp":                                   {time.Hour, 0, "", []*clusterpb.Port{{Published: 53, Target: 53, Protocol: clusterpb.Port_PROTOCOL_UDP}}, nil},
		"no port":                               {time.Hour, 0, "", nil, nil},
		"host-mode port":                        {time.Second, 1250 * time.Millisecond, "", []*clusterpb.Port{{Published: 80, Target: 80, Mode: clusterpb.Port_MODE_HOST}}, nil},
		"exposed port":                          {time.Second, 1250 * time.Millisecond, "", nil, []uint16{80, 443}},
		"exposed port without a listener":       {time.Hour, exposedTimeout, "", nil, []uint16{80}},
		"listens on a port that is not exposed": {0, exposedTimeout, "", nil, []uint16{443}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				one := web(lifecycle.Running)
				one.Ports = tt.ports
				n.fake.Script("web", executortest.Behaviour{Exposed: []uint16{80}})
				if tt.exposed != nil {
					n.fake.Script("web", executortest.Behaviour{Exposed: tt.exposed})
					one.Attachments = append(one.Attachments, &clusterpb.Attachment{NetworkId: "x1", Addresses: []string{"10.1.0.2"}})
				}
				n.listensAt = time.Now().Add(tt.after)
				n.run(n.fake, one, assigned)
				defer func() { n.stop() }()
				started := time.Now()
				for n.last().GetState() != lifecycle.Running && time.Since(started) < time.Minute {
					time.Sleep(10 * time.Millisecond)
					synctest.Wait()
					if n.last().GetState() != lifecycle.Running && n.ctl.Snapshot().Serving {
						t.Fatal("the task is serving before it is running")
					}
				}
				if took := time.Since(started); took < min(tt.after, tt.running) || took > tt.running+500*time.Millisecond {
					t.Errorf("the task is running after %s, want %s", took, tt.running)
				}
				listens := tt.after < time.Hour && (tt.ports != nil || slices.Contains(tt.exposed, 80))
				if got := n.last().GetContainers()[0].GetListening(); got != listens {
					t.Errorf("listening is %t, want %t", got, listens)
				}
				if got := n.last().GetMessage(); got != tt.message {
					t.Errorf("it says %q, want %q", got, tt.message)
				}
			})
		})
	}
}

// TestBalancedTaskWaitsForOneTarget checks that a task waits for one of the ports that balancers send traffic to, not
// for all of them.
func TestBalancedTaskWaitsForOneTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, one := newNode(t), web(lifecycle.Running)
		one.Ports, n.listensAt = nil, time.Now().Add(5*time.Second)
		cfg := Config{Mesh: n, Targets: func(*clusterpb.Task) []uint16 { return []uint16{443, 80, 443} }}
		w := &watcher{Controller: &Controller{cfg: cfg}, of: one}
		scan := listenerWatch{watcher: w}.awaitListeners(t.Context())
		if !scan.isSatisfied(scan.silent) || scan.remark() != "" || time.Now().Before(n.listensAt) {
			t.Errorf("the wait ended %s before the task listens, with message %q", time.Until(n.listensAt), scan.remark())
		}
	})
}

// TestSuccessorOfAListenerWaits covers a task whose predecessor listened on its port, after a slow start. Neither the usual
// timeout nor a passed check makes it ready.
func TestSuccessorOfAListenerWaits(t *testing.T) {
	check := &clusterpb.HealthCheck{Test: []string{"CMD", "true"}, Interval: durationpb.New(time.Second)}
	for name, edit := range map[string]func(*clusterpb.Task){
		"no check":        func(*clusterpb.Task) {},
		"health check":    func(t *clusterpb.Task) { pod.Main(t.GetSpec()).Health = check },
		"readiness check": func(t *clusterpb.Task) { pod.Main(t.GetSpec()).Readiness = check },
		"other port":      func(t *clusterpb.Task) { t.ListenedPorts = []uint32{8000} },
		"exposed port": func(t *clusterpb.Task) {
			t.Ports = nil
			t.Attachments = append(t.Attachments, &clusterpb.Attachment{NetworkId: "x1", Addresses: []string{"10.1.0.2"}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, one := newNode(t), web(lifecycle.Running)
				one.ListenedPorts, one.ListenDelay = []uint32{80}, durationpb.New(3*time.Minute)
				one.ProgressDeadline = durationpb.New(time.Hour)
				edit(one)
				n.fake.Script("web", executortest.Behaviour{Exposed: []uint16{80}})
				n.listensAt = time.Now().Add(5 * time.Minute)
				n.run(n.fake, one, assigned)
				defer func() { n.stop() }()
				time.Sleep(4 * time.Minute)
				n.want("accepted preparing ready starting")
				if got, want := n.last().GetMessage(), "waiting for it to listen on 80/tcp"; got != want {
					t.Errorf("the message is %q, want %q", got, want)
				}
				time.Sleep(time.Minute + time.Second)
				n.want("accepted preparing ready starting running")
				n.wantPorts("[80] []")
			})
		})
	}
}

// TestWaitForInheritedPortsEnds covers the tasks that an unlimited wait would keep off the network.
func TestWaitForInheritedPortsEnds(t *testing.T) {
	publish := func(target uint32, protocol clusterpb.Port_Protocol) func(*node, *clusterpb.Task) {
		return func(_ *node, t *clusterpb.Task) {
			t.Ports = append(t.Ports, &clusterpb.Port{Published: target, Target: target, Protocol: protocol})
		}
	}
	for name, tt := range map[string]struct {
		listensAfter, runsAfter time.Duration
		edit                    func(*node, *clusterpb.Task)
		message                 string
	}{
		"closed debug port": {0, listenTimeout, publish(5005, 0), "it listens on 80/tcp, but not on 5005/tcp"},
		"UDP port":          {time.Hour, listenTimeout, publish(53, clusterpb.Port_PROTOCOL_UDP), "nothing in it listens on 80/tcp"},
		"no listener":       {time.Hour, listening.Grace, func(*node, *clusterpb.Task) {}, "nothing in it listens on 80/tcp"},
		"another listener": {time.Hour, listenTimeout, func(n *node, _ *clusterpb.Task) {
			n.otherListeners = []uint16{6380}
		}, "it listens on 6380/tcp, but not on 80/tcp"},
		"moved listener behind a name": {time.Hour, exposedTimeout, func(n *node, t *clusterpb.Task) {
			n.otherListeners, t.Ports = []uint16{6380}, nil
			t.Attachments = append(t.Attachments, &clusterpb.Attachment{NetworkId: "x1", Addresses: []string{"10.1.0.2"}})
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, one := newNode(t), web(lifecycle.Running)
				one.ListenedPorts = []uint32{80, 5005}
				tt.edit(n, one)
				n.fake.Script("web", executortest.Behaviour{Exposed: []uint16{80}})
				n.listensAt = time.Now().Add(tt.listensAfter)
				n.run(n.fake, one, assigned)
				defer func() { n.stop() }()
				time.Sleep(tt.runsAfter - time.Second)
				n.want("accepted preparing ready starting")
				time.Sleep(2 * time.Second)
				n.want("accepted preparing ready starting running")
				if got := n.last().GetMessage(); !strings.HasPrefix(got, tt.message) || tt.message == "" && got != "" {
					t.Errorf("the message is %q, want %q", got, tt.message)
				}
			})
		})
	}
}

func TestTaskDoesNotWaitForAPortThatWasAlwaysClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, one := newNode(t), web(lifecycle.Running)
		one.Ports, one.ListenedPorts = append(one.Ports, &clusterpb.Port{Published: 5005, Target: 5005}), []uint32{80}
		n.run(n.fake, one, assigned)
		defer func() { n.stop() }()
		time.Sleep(time.Second)
		n.want("accepted preparing ready starting running")
		n.wantPorts("[80] [5005]")
	})
}

// A replica that is still starting passes on only the ports that it has opened so far.
func TestSlowTaskWaitsForAllPublishedPorts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, one := newNode(t), web(lifecycle.Running)
		one.Ports, one.ListenedPorts = append(one.Ports, &clusterpb.Port{Published: 8443, Target: 8443}), []uint32{80}
		one.ListenDelay = durationpb.New(10 * time.Second)
		n.run(n.fake, one, assigned)
		defer func() { n.stop() }()
		time.Sleep(listenTimeout - time.Second)
		n.want("accepted preparing ready starting")
		time.Sleep(2 * time.Second)
		n.want("accepted preparing ready starting running")
	})
}

// wantPorts compares the reported ports that the task has listened on, and those that are silent.
func (n *node) wantPorts(want string) {
	n.t.Helper()
	synctest.Wait()
	c := pod.MainStatus(n.last())
	if got := fmt.Sprint(c.GetListenedPorts(), c.GetSilentPorts()); got != want {
		n.t.Errorf("the listened and silent ports are %s, want %s", got, want)
	}
}

func (n *node) listenAfter(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listensAt = time.Now().Add(d)
}

func TestListenersOfARunningTaskStayCurrent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.listenAfter(time.Minute)
		n.run(n.fake, web(lifecycle.Running), assigned)
		defer func() { n.stop() }()
		time.Sleep(30 * time.Second)
		n.wantPorts("[] [80]")
		time.Sleep(30*time.Second + silentPoll)
		n.wantPorts("[80] []")
		if got := n.last().GetMessage(); got != "" {
			t.Errorf("the task listens, but its message is %q", got)
		}
		reports := len(n.reports)
		for range 500 {
			n.listenAfter(100 * time.Millisecond) // a reload
			time.Sleep(1100 * time.Millisecond)
		}
		if synctest.Wait(); len(n.reports) != reports {
			t.Errorf("reloads caused %d reports", len(n.reports)-reports)
		}
		n.listenAfter(time.Hour)
		time.Sleep(maxRecheckPoll + time.Second)
		n.wantPorts("[80] [80]")
	})
}

// Listening reports a loopback listener on port 8000, which is silent.
func (n *node) Listening(_ context.Context, _ string, port uint16) []netip.Addr {
	if port != 8000 {
		return nil
	}
	return []netip.Addr{netip.MustParseAddr("127.0.0.1")}
}

func TestLoopbackListenerIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, one := newNode(t), web(lifecycle.Running)
		one.Ports = []*clusterpb.Port{{Published: 80, Target: 8000}}
		n.run(n.fake, one, assigned)
		defer func() { n.stop() }()
		time.Sleep(time.Minute)
		if got := n.last().GetContainers()[0].GetLoopbackListeners(); !slices.Equal(got, []string{"127.0.0.1:8000"}) {
			t.Errorf("got %q", got)
		}
	})
}
