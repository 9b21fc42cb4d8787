package dispatcher_test

import (
	"testing"
	"testing/synctest"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

func TestPatchesRequireTheCapability(t *testing.T) {
	for _, accepts := range []bool{false, true} {
		run(t, func(c *cluster) {
			c.join("n1")
			c.addRunningTask("a", "n1")
			c.propose(addNode("n2"))
			synctest.Wait() // the settings of n2 change when the plan first contains the node
			w := c.openSession("n2", "m1")
			w.send(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Register{Register: &dispatchpb.Register{
				Description: &clusterpb.NodeDescription{Hostname: "n2"}, AcceptsPatches: accepts,
			}}})
			expect := func(patched bool) {
				msg, err := w.until(func(m *dispatchpb.SessionResponse) bool { return len(m.GetAssignments().GetPorts()) > 0 })
				a := msg.GetAssignments()
				if err != nil || (a.GetPorts()[0].GetEndpointsPatch() != nil) != patched || (a.GetSettings() == nil) != patched {
					t.Errorf("accepts patches=%t: received %v, %v", accepts, a, err)
				}
			}
			expect(false)
			c.addRunningTask("b", "n1")
			expect(accepts)
		})
	}
}
