package lifecycle

import (
	"cmp"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// NodeName is what people call a node: its host name, or its id until it has first
// connected and told one.
func NodeName(n *clusterpb.Node) string { return cmp.Or(n.GetDescription().GetHostname(), n.GetId()) }

// Connected reports whether the node has a session with the managers, be it well
// or not.
func Connected(n *clusterpb.Node) bool {
	s := n.GetStatus().GetState()
	return s == clusterpb.NodeStatus_STATE_READY || s == clusterpb.NodeStatus_STATE_UNWELL
}

// Down reports whether managers have given the node up: its tasks are replaced.
func Down(n *clusterpb.Node) bool { return n.GetStatus().GetState() == clusterpb.NodeStatus_STATE_DOWN }

// Active reports whether the node's user lets it have new tasks.
func Active(n *clusterpb.Node) bool {
	a := n.GetSpec().GetAvailability()
	return a == clusterpb.NodeSpec_AVAILABILITY_ACTIVE || a == clusterpb.NodeSpec_AVAILABILITY_UNSPECIFIED
}

// TakesTasks reports whether the node can be given work, and may.
func TakesTasks(n *clusterpb.Node) bool { return Active(n) && Well(n) }

// Well reports whether the node can be given work: it is connected, and nothing
// keeps it from working.
func Well(n *clusterpb.Node) bool {
	return n.GetStatus().GetState() == clusterpb.NodeStatus_STATE_READY
}
