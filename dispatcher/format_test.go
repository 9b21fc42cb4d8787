package dispatcher_test

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/raftstore/state"
)

func TestNewNodeFieldsRequireStateFormat(t *testing.T) {
	run(t, func(c *cluster) {
		register := func() (*rawSession, *clusterpb.NodeDescription) {
			w := c.openSession("n1", "m1")
			w.send(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Register{Register: &dispatchpb.Register{
				Description: &clusterpb.NodeDescription{Hostname: "one", RunsManager: true},
			}}})
			if _, err := w.until(isRegistered); err != nil {
				c.t.Fatal(err)
			}
			n, _ := c.store.State().Node("n1")
			return w, n.GetDescription()
		}
		c.propose(addNode("n1"))
		w, d := register()
		if d.GetHostname() != "one" || d.GetRunsManager() {
			c.t.Errorf("description in format 1 = %v, want the hostname without RunsManager", d)
		}
		c.propose(state.RaiseFormat(format.Second, nil))
		w.beat()
		if err := w.ended(); c.state("n1") != clusterpb.NodeStatus_STATE_READY {
			c.t.Errorf("the session lasted until the node was down: %v", err)
		}
		if _, d := register(); !d.GetRunsManager() {
			c.t.Errorf("description in format 2 = %v, want RunsManager set", d)
		}
	})
}

// TestNodeFindings checks that findings are stored from format 4 on, and always name the node that sent them.
func TestNodeFindings(t *testing.T) {
	for stateFormat, want := range map[uint32]int{format.Third: 0, format.Fourth: 1} {
		run(t, func(c *cluster) {
			describe := func(cause string) *clusterpb.NodeDescription {
				return &clusterpb.NodeDescription{Hostname: "one", Warnings: []string{cause}, Findings: []*clusterpb.Finding{
					{Code: "gossip-failed", Cause: cause, Subject: &clusterpb.FindingSubject{Id: "n2"}},
				}}
			}
			expect := func(cause string) {
				var n *clusterpb.Node
				c.until("the warning", func() bool {
					n, _ = c.store.State().Node("n1")
					return n.GetStatus().GetMessage() == cause
				})
				if got := n.GetDescription().GetFindings(); len(got) != want || want > 0 && got[0].GetSubject().GetId() != "n1" {
					c.t.Errorf("findings in format %d = %v, want %d about n1", stateFormat, got, want)
				}
			}
			c.propose(addNode("n1"))
			c.propose(state.RaiseFormat(stateFormat, nil))
			w := c.openSession("n1", "m1")
			w.send(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Register{Register: &dispatchpb.Register{Description: describe("first")}}})
			expect("first")
			w.send(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Description{Description: describe("second")}})
			expect("second")
		})
	}
}
