package update_test

import (
	"strings"
	"testing"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// TestUnavailableNodesAreUpdatedOnReturn checks that a rollout does not wait for nodes that are down, paused or
// drained. These nodes get the new spec when they return.
func TestUnavailableNodesAreUpdatedOnReturn(t *testing.T) {
	available := func(a clusterpb.NodeSpec_Availability) func(*scenario) {
		return func(s *scenario) { s.EditNode("b", func(n *clusterpb.NodeSpec) { n.Availability = a }) }
	}
	tests := map[string]struct {
		rest, back func(*scenario)
		serving    string
	}{
		"paused":  {available(clusterpb.NodeSpec_AVAILABILITY_PAUSE), available(clusterpb.NodeSpec_AVAILABILITY_ACTIVE), "1 v1, 2 v2"},
		"drained": {available(clusterpb.NodeSpec_AVAILABILITY_DRAIN), available(clusterpb.NodeSpec_AVAILABILITY_ACTIVE), "2 v2"},
		"down": {
			func(s *scenario) { s.SetNode("b", clusterpb.NodeStatus_STATE_DOWN) },
			func(s *scenario) { s.SetNode("b", clusterpb.NodeStatus_STATE_READY) }, "1 v1, 2 v2", // the task may still run there
		},
	}
	for name, tt := range tests {
		for _, order := range []clusterpb.UpdateConfig_Order{clusterpb.UpdateConfig_ORDER_STOP_FIRST, startFirst} {
			t.Run(name+" "+strings.ToLower(order.String()), func(t *testing.T) {
				s := start(t, 3, &clusterpb.UpdateConfig{Order: order}, controltest.Global)
				tt.rest(s)
				s.image("v2")
				s.run()
				s.expect(completed, tt.serving, "update completed")
				tt.back(s)
				s.run()
				s.expect(completed, "3 v2", "update completed")
			})
		}
	}
}

// TestGlobalRollout checks that a global rollout respects its parallelism and reports the node on which a task
// failed.
func TestGlobalRollout(t *testing.T) {
	s := start(t, 3, &clusterpb.UpdateConfig{FailureAction: clusterpb.UpdateConfig_FAILURE_ACTION_ROLLBACK}, controltest.Global)
	s.image("v2")
	s.run()
	s.expect(completed, "3 v2", "")
	if s.maxBusy != 1 || s.minServing != 2 {
		t.Errorf("%d nodes at a time, %d serving, want 1 and 2", s.maxBusy, s.minServing)
	}
	s.failing("v3")
	s.image("v3")
	s.run()
	s.expect(rollbackCompleted, "3 v2", " on a: exit status 1")
}

// TestRolloutToOtherNodes checks that the old nodes keep their tasks until the tasks on the new
// nodes serve.
func TestRolloutToOtherNodes(t *testing.T) {
	in := func(zone string) func(*clusterpb.ServiceSpec) {
		return func(s *clusterpb.ServiceSpec) {
			s.Task.Placement = &clusterpb.Placement{Constraints: []string{"node.labels.zone==" + zone}}
		}
	}
	s := start(t, 3, nil, controltest.Global)
	for node, zone := range map[string]string{"a": "x", "b": "x", "c": "y"} {
		s.EditNode(node, func(n *clusterpb.NodeSpec) { n.Labels = map[string]string{"zone": zone} })
	}
	s.Put("web", in("y"))
	s.run()
	s.expect(completed, "1 v1", "")
	s.reset()
	s.Put("web", in("x"))
	s.run()
	s.expect(completed, "2 v1", "")
	if s.minServing < 1 {
		t.Error("no task was serving at some point in the rollout")
	}
	for task := range s.State.TasksOf("web") {
		if lifecycle.Serving(task) && task.GetNodeId() == "c" {
			t.Error("a serving task is left on node c")
		}
	}
}
