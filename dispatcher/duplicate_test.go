package dispatcher_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// as registers the node with the given daemon instance ID.
func (w *rawSession) as(instance string) {
	w.t.Helper()
	w.send(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Register{Register: &dispatchpb.Register{
		Description: &clusterpb.NodeDescription{Hostname: "n1"}, Instance: instance,
	}}})
}

// live responds to the manager's heartbeats. The returned channel receives the error that ends the
// session.
func (w *rawSession) live(ctx context.Context) (done <-chan error) {
	c := make(chan error, 1)
	go func() {
		for {
			msg, err := w.Recv()
			if err != nil {
				c <- err
				return
			}
			if msg.GetHeartbeat() != nil && ctx.Err() == nil {
				w.beat()
			}
		}
	}()
	return c
}

// TestDuplicateNodeIdentity checks that a daemon with a copy of a node's state directory cannot take
// the session from the live daemon, under any leader.
func TestDuplicateNodeIdentity(t *testing.T) {
	const second = "second"
	tests := map[string]struct {
		// elsewhere means that the state records a daemon at another address.
		elsewhere bool
		// first is the first daemon's behavior: it "lives", is "silent", "comes" a second later, or is
		// "gone".
		first    string
		instance string // instance ID of the second daemon
		admitted bool
	}{
		"copy connects while the original is alive": {first: "lives", instance: second},
		"node returns after a power loss":           {first: "silent", instance: second, admitted: true},
		"same daemon reconnects":                    {first: "lives", instance: "first", admitted: true},
		"copy reaches a new leader first":           {elsewhere: true, first: "comes", instance: second},
		"the node moved to another address":         {elsewhere: true, first: "gone", instance: second, admitted: true},
		"daemon restarts after being killed":        {first: "gone", instance: second, admitted: true},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			run(t, func(c *cluster) {
				c.propose(addNode("n1"))
				if tt.elsewhere {
					c.propose(state.ObserveNode(&raftpb.ObserveNode{Id: "n1", Status: &clusterpb.NodeStatus{
						State: clusterpb.NodeStatus_STATE_READY, Addr: "192.0.2.9:1", Instance: "first",
					}}))
				}
				living, die := context.WithCancel(context.Background())
				defer die()
				come := func() {
					w := c.openSession("n1", "m1")
					w.as("first")
					if _, err := w.until(isRegistered); err != nil {
						t.Errorf("the first: %v", err)
					}
					w.live(living)
				}
				switch tt.first {
				case "lives":
					come()
				case "silent":
					come()
					die()
				case "comes":
					time.AfterFunc(time.Second, come)
				}
				w, start := c.openSession("n1", "m1"), time.Now()
				w.as(tt.instance)
				_, err := w.until(isRegistered)
				if tt.admitted && err != nil || !tt.admitted && !errdefs.IsFailedPrecondition(err) {
					t.Errorf("after %v: error = %v, want admitted = %t", time.Since(start), err, tt.admitted)
				}
				if !tt.admitted && !strings.Contains(err.Error(), "has a copy of its state directory") {
					t.Errorf("unexpected error message: %v", err)
				}
				if d := time.Since(start); d > 4*time.Second {
					t.Errorf("the response took %v, longer than the node's timeout", d)
				}
			})
		})
	}
}
