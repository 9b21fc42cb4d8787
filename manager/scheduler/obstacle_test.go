package scheduler

import (
	"testing"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

// TestObstacleOf checks that the cause comes from the node that is closest to fitting, which is b
// in each case.
func TestObstacleOf(t *testing.T) {
	spec := reserve(10, 0)
	spec.Placement = &clusterpb.Placement{Constraints: []string{"node.labels.zone!=x"}}
	for nodes, want := range map[string]whypb.Cause{
		"b,zone=x,down c,zone=x":         whypb.Cause_CAUSE_NO_NODE_FITS,
		"b,taint=gpu:no-schedule":        whypb.Cause_CAUSE_NO_NODE_FITS,
		"a,zone=x b,mem=1 c,zone=x":      whypb.Cause_CAUSE_NO_CAPACITY,
		"b,mem=1,down":                   whypb.Cause_CAUSE_NO_CAPACITY,
		"a,mem=1 b,control=80":           whypb.Cause_CAUSE_PORT_TAKEN,
		"a,mem=1 b,drain c,control=80":   whypb.Cause_CAUSE_NO_NODE_AVAILABLE,
		"a,down b c,zone=x d,control=80": whypb.Cause_CAUSE_NOT_PLACED,
	} {
		w := controltest.New(t)
		addNodes(t, w, nodes)
		got := ObstacleOf(w.State, &clusterpb.Task{Spec: spec, Ports: []*clusterpb.Port{hostPort80}}, w.Now)
		if got.Cause != want || got.Nodes[0].GetHostname() != "b" {
			t.Errorf("%s: %v on %v, want %v on b", nodes, got.Cause, got.Nodes[0], want)
		}
	}
}
