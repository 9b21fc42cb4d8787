package dispatcher_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// rawSession is a raw session stream, without the rules that an agent follows.
type rawSession struct {
	dispatchpb.DispatcherService_SessionClient
	t *testing.T
}

// openSession opens a session between the node and a manager. It is closed when the test ends.
func (c *cluster) openSession(id, addr string) *rawSession {
	c.t.Helper()
	conn, err := c.network.Dialer(id)(c.t.Context(), addr)
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	c.stops = append(c.stops, func() { cancel(); _ = conn.Close() })
	str, err := dispatchpb.NewDispatcherServiceClient(conn).Session(ctx)
	if err != nil {
		c.t.Fatal(err)
	}
	return &rawSession{str, c.t}
}

func (w *rawSession) send(msg *dispatchpb.SessionRequest) {
	w.t.Helper()
	if err := w.Send(msg); err != nil && !errors.Is(err, io.EOF) {
		w.t.Fatal(err)
	}
}

func (w *rawSession) register(hostname string, images ...string) {
	w.t.Helper()
	reg := &dispatchpb.Register{Description: &clusterpb.NodeDescription{Hostname: hostname}}
	for _, name := range images {
		reg.Images = append(reg.Images, &clusterpb.NodeImage{Name: name})
	}
	w.send(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Register{Register: reg}})
}

func (w *rawSession) beat() {
	w.t.Helper()
	w.send(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Heartbeat{Heartbeat: &dispatchpb.Heartbeat{}}})
}

// until reads until a message matches or the session ends.
func (w *rawSession) until(is func(*dispatchpb.SessionResponse) bool) (*dispatchpb.SessionResponse, error) {
	for {
		msg, err := w.Recv()
		if err != nil || is(msg) {
			return msg, err
		}
	}
}

// ended returns why the session ended.
func (w *rawSession) ended() error {
	_, err := w.until(func(*dispatchpb.SessionResponse) bool { return false })
	return err
}

func isRegistered(m *dispatchpb.SessionResponse) bool { return m.GetRegistered() != nil }

func addNode(id string) *raftpb.Change {
	return state.PutNode(&raftpb.PutNode{Id: id, Spec: &clusterpb.NodeSpec{}, Role: clusterpb.NodeRole_NODE_ROLE_WORKER})
}

func TestSessionRejections(t *testing.T) {
	tests := map[string]struct {
		node  string
		begin func(*rawSession)
		after time.Duration // time until rejection
		is    func(error) bool
	}{
		"heartbeat before registration": {"n1", (*rawSession).beat, 0, errdefs.IsFailedPrecondition},
		"no message":                    {"n1", func(*rawSession) {}, 5 * time.Second, errdefs.IsUnavailable},
		"stream closed before registration": {"n1", func(w *rawSession) {
			if err := w.CloseSend(); err != nil {
				w.t.Error(err)
			}
		}, 0, errdefs.IsFailedPrecondition},
		"unknown node":        {"n9", func(w *rawSession) { w.register("n9") }, 0, errdefs.IsPermissionDenied},
		"second registration": {"n1", func(w *rawSession) { w.register("n1"); w.register("n1") }, 0, errdefs.IsUnavailable},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			run(t, func(c *cluster) {
				c.propose(addNode("n1"))
				w, start := c.openSession(tt.node, "m1"), time.Now()
				tt.begin(w)
				if err := w.ended(); !tt.is(err) {
					t.Errorf("error %v", err)
				}
				if d := time.Since(start); d < tt.after || d > tt.after+time.Second {
					t.Errorf("rejected after %v, want %v", d, tt.after)
				}
				if c.servers["m1"].Connected(tt.node) {
					t.Error("the rejected node is reported as connected")
				}
			})
		})
	}
}

func TestFollowerRedirectsToLeader(t *testing.T) {
	run(t, func(c *cluster) {
		c.propose(addNode("n1"))
		msg, err := c.openSession("n1", "m2").Recv()
		if err != nil || msg.GetRedirect().GetLeaderAddr() != "m1" {
			t.Errorf("%v, %v, want a redirect to m1", msg, err)
		}
	})
}

// Losing leadership in the middle of a session redirects the node.
func TestDeposedLeaderRedirectsNodes(t *testing.T) {
	run(t, func(c *cluster) {
		c.propose(addNode("n1"))
		w := c.openSession("n1", "m1")
		w.register("n1")
		if _, err := w.until(isRegistered); err != nil {
			t.Fatal(err)
		}
		c.mu.Lock()
		c.leader = "m2"
		c.mu.Unlock()
		go c.depose()
		msg, err := w.until(func(m *dispatchpb.SessionResponse) bool { return m.GetRedirect() != nil })
		if err != nil || msg.GetRedirect().GetLeaderAddr() != "m2" {
			t.Errorf("%v, %v, want a redirect to m2", msg, err)
		}
		synctest.Wait()
	})
}

func TestRegisteredNodeReceivesHeartbeatPeriod(t *testing.T) {
	run(t, func(c *cluster) {
		c.propose(addNode("n1"))
		w := c.openSession("n1", "m1")
		w.register("n1")
		msg, err := w.until(isRegistered)
		if err != nil || msg.GetRegistered().GetHeartbeatPeriod().AsDuration() != time.Second || msg.GetRegistered().GetSessionId() == "" {
			t.Fatalf("%v, %v, want a period of a second", msg, err)
		}
		for range 3 {
			w.beat()
			if _, err := w.until(func(m *dispatchpb.SessionResponse) bool { return m.GetHeartbeat() != nil }); err != nil {
				t.Fatalf("no response to a heartbeat: %v", err)
			}
		}
	})
}

// A restarted daemon may reconnect before the leader notices that it was gone. The new session wins, and closing the
// old session does not affect the new one.
func TestNewSessionReplacesOldSession(t *testing.T) {
	run(t, func(c *cluster) {
		c.propose(addNode("n1"))
		first := c.openSession("n1", "m1")
		first.register("n1")
		if _, err := first.until(isRegistered); err != nil {
			t.Fatal(err)
		}
		second := c.openSession("n1", "m1")
		second.register("n1")
		if err := first.ended(); !errdefs.IsUnavailable(err) {
			t.Errorf("the old session ended with %v", err)
		}
		if _, err := second.until(isRegistered); err != nil {
			t.Fatal(err)
		}
		for range 10 {
			time.Sleep(time.Second)
			second.beat()
		}
		if !c.servers["m1"].Connected("n1") || c.state("n1") != clusterpb.NodeStatus_STATE_READY {
			t.Errorf("connected: %t, state %s", c.servers["m1"].Connected("n1"), c.state("n1"))
		}
	})
}

// Nodes reconnect often, so a registration is written to the log only if it changes something.
func TestRegistrationIsWrittenOnlyIfChanged(t *testing.T) {
	run(t, func(c *cluster) {
		c.propose(addNode("n1"))
		for i, step := range []struct {
			hostname string
			images   []string
			changed  bool
		}{
			{"n1", []string{"web"}, true},
			{"n1", []string{"web"}, false},
			{"n1", []string{"web", "db"}, true},
			{"n1", nil, true},
			{"other", nil, true},
			{"other", nil, false},
		} {
			before := c.store.State().Index
			w := c.openSession("n1", "m1")
			w.register(step.hostname, step.images...)
			if _, err := w.until(isRegistered); err != nil {
				t.Fatal(err)
			}
			if changed := c.store.State().Index > before; changed != step.changed {
				t.Errorf("registration %d was stored: %t, want %t", i, changed, step.changed)
			}
			n, _ := c.store.State().Node("n1")
			if n.GetDescription().GetHostname() != step.hostname || len(n.GetImages()) != len(step.images) {
				t.Errorf("after registration %d the node is %v", i, n)
			}
		}
	})
}

func TestNodeImagesAreStored(t *testing.T) {
	run(t, func(c *cluster) {
		w, _ := c.join("n1")
		w.Say(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Images{Images: &dispatchpb.ReportImages{
			Images: []*clusterpb.NodeImage{{Name: "web"}},
		}}})
		c.until("the image", func() bool {
			n, _ := c.store.State().Node("n1")
			return len(n.GetImages()) == 1 && n.GetImages()[0].GetName() == "web"
		})
		if s := c.state("n1"); s != clusterpb.NodeStatus_STATE_READY {
			t.Errorf("the node is %s", s)
		}
	})
}

// TestNodeMessagesAreSanitized checks that a compromised node cannot inject control characters into
// users' terminals.
func TestNodeMessagesAreSanitized(t *testing.T) {
	run(t, func(c *cluster) {
		c.propose(addNode("n1"))
		w := c.openSession("n1", "m1")
		w.register("n1\x1b[2J", "web\x07")
		if _, err := w.until(isRegistered); err != nil {
			t.Fatal(err)
		}
		n, _ := c.store.State().Node("n1")
		if got := n.GetDescription().GetHostname(); got != "n1\ufffd[2J" {
			t.Errorf("the host name is %q", got)
		}
		if got := n.GetImages()[0].GetName(); got != "web\ufffd" {
			t.Errorf("the image is %q", got)
		}
	})
}

// TestNodeConditions checks node conditions. A connected node may report that it cannot work, at registration or later.
// It is then unwell, and its status has the node's own message. Warnings alone leave it ready. An unwell node keeps its
// lease, and its Since time changes only with its state.
func TestNodeConditions(t *testing.T) {
	run(t, func(c *cluster) {
		c.propose(addNode("n1"))
		w := c.openSession("n1", "m1")
		w.send(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Register{Register: &dispatchpb.Register{
			Description: &clusterpb.NodeDescription{Hostname: "n1", Troubles: []string{"containerd: refused"}},
		}}})
		if _, err := w.until(isRegistered); err != nil {
			t.Fatal(err)
		}
		n, _ := c.store.State().Node("n1")
		if s := n.GetStatus(); s.GetState() != clusterpb.NodeStatus_STATE_UNWELL || s.GetMessage() != "containerd: refused" || s.GetAddr() == "" {
			t.Errorf("status after registering with a node condition = %v, want unwell", s)
		}
		for _, step := range []struct {
			conditions, warnings []string
			state                clusterpb.NodeStatus_State
			message              string
			since                bool // Since is unchanged
		}{
			{[]string{"disk: slow"}, nil, clusterpb.NodeStatus_STATE_UNWELL, "disk: slow", true},
			{[]string{"a", "b"}, []string{"c", "d", "e"}, clusterpb.NodeStatus_STATE_UNWELL, "a; b; c; and 2 more", true},
			{nil, nil, clusterpb.NodeStatus_STATE_READY, "", false},
			{nil, []string{"firewall: drops"}, clusterpb.NodeStatus_STATE_READY, "firewall: drops", true},
			{[]string{"a"}, nil, clusterpb.NodeStatus_STATE_UNWELL, "a", false},
		} {
			before, _ := c.store.State().Node("n1")
			time.Sleep(time.Second) // advances the fake clock
			d := &clusterpb.NodeDescription{Hostname: "n1", Troubles: step.conditions, Warnings: step.warnings}
			w.send(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Description{Description: d}})
			synctest.Wait()
			c.until("the description", func() bool {
				n, _ = c.store.State().Node("n1")
				return n.GetStatus().GetMessage() == step.message
			})
			if s := n.GetStatus(); s.GetState() != step.state || s.GetAddr() != before.GetStatus().GetAddr() {
				t.Errorf("with description %v: unexpected status %v", d, s)
			}
			if same := n.GetStatus().GetSince().AsTime().Equal(before.GetStatus().GetSince().AsTime()); same != step.since {
				t.Errorf("with description %v: status since %v, previously %v", d, n.GetStatus().GetSince().AsTime(), before.GetStatus().GetSince().AsTime())
			}
		}
		// Its lease expires like any other.
		c.until("its lease to expire", c.down("n1"))
	})
}

// TestBlockedSendDoesNotDelayLeaderChange checks that a send that blocks forever delays neither the end
// of a term nor the next term.
func TestBlockedSendDoesNotDelayLeaderChange(t *testing.T) {
	run(t, func(c *cluster) {
		c.propose(addNode("n1"))
		w := c.openSession("n1", "m1")
		w.register("n1")
		c.until("the registration", func() bool { return c.state("n1") == clusterpb.NodeStatus_STATE_READY })
		spec := &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "web", Env: []string{"A=" + strings.Repeat("x", 4096)}}}}
		for i := range 500 { // 2 MiB, more than any flow control window
			id := fmt.Sprintf("t%d", i)
			c.propose(
				state.CreateTask(&clusterpb.Task{Id: id, ServiceId: "s", Slot: uint32(i + 1), Desired: lifecycle.Running, Spec: spec}),
				state.AssignTask(id, "n1", nil),
			)
		}
		synctest.Wait()
		start := time.Now()
		c.depose()
		if took := time.Since(start); took > 5*time.Second {
			t.Errorf("the term ended after %s", took)
		}
		c.setLeader("m1")
		if _, stop := c.join("n2"); stop == nil {
			t.Error("no session was accepted in the next term")
		}
	})
}

// TestGoodbyeOfAHostThatRegisteredDuringItsShutdown covers a node that reconnects while its host shuts down, and so
// sends no separate description.
func TestGoodbyeOfAHostThatRegisteredDuringItsShutdown(t *testing.T) {
	run(t, func(c *cluster) {
		c.propose(addNode("n1"))
		w := c.openSession("n1", "m1")
		reg := &dispatchpb.Register{Description: &clusterpb.NodeDescription{Hostname: "n1", Stopping: true}}
		w.send(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Register{Register: reg}})
		w.send(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Goodbye{Goodbye: &dispatchpb.Goodbye{}}})
		if took := c.until("n1 to be down", c.down("n1")); took > time.Second {
			c.t.Errorf("n1 was down after %v, want no grace period", took)
		}
	})
}
