package rebalance

import (
	"testing"
	"time"

	"github.com/muster/muster/internal/task/spreading"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

func automatic(s *clusterpb.ServiceSpec) {
	s.Labels = map[string]string{spreading.Label: spreading.Auto}
}

func TestAutomaticRebalanceWaitsForAStableNode(t *testing.T) {
	s := newScene(t, automatic)
	s.pass(stableAfter - time.Second)
	s.SetNode("b", clusterpb.NodeStatus_STATE_DOWN)
	s.SetNode("b", clusterpb.NodeStatus_STATE_READY)
	s.pass(stableAfter - time.Second)
	s.expect("a a a a")
	s.pass(30 * time.Second)
	s.expect("b b a a")
}

func TestNoAutomaticRebalanceWithoutTheLabel(t *testing.T) {
	s := newScene(t, unchanged)
	s.pass(2 * stableAfter)
	s.expect("a a a a")
}

func TestFailedAutomaticRebalanceWaitsForAnotherReturn(t *testing.T) {
	s := newScene(t, automatic)
	s.pass(stableAfter)
	s.Observe(s.mover(), lifecycle.Failed)
	s.pass(time.Second)
	s.Now = s.Now.Add(time.Hour)
	s.expect("a a a a")
	s.EditNode("b", func(n *clusterpb.NodeSpec) { n.Availability = clusterpb.NodeSpec_AVAILABILITY_ACTIVE })
	s.pass(30 * time.Second)
	s.expect("b b a a")
}
