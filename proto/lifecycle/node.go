package lifecycle

import (
	"cmp"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// NodeName returns the display name of a node: its hostname, or its ID until it has connected and
// reported a hostname.
func NodeName(n *clusterpb.Node) string { return cmp.Or(n.GetDescription().GetHostname(), n.GetId()) }

// Connected reports whether the node has a session with the managers, healthy or not.
func Connected(n *clusterpb.Node) bool {
	s := n.GetStatus().GetState()
	return s == clusterpb.NodeStatus_STATE_READY || s == clusterpb.NodeStatus_STATE_UNWELL
}

// Down reports whether the managers have marked the node down, which causes its tasks to be
// replaced.
func Down(n *clusterpb.Node) bool { return n.GetStatus().GetState() == clusterpb.NodeStatus_STATE_DOWN }

// Active reports whether the node's availability allows new tasks.
func Active(n *clusterpb.Node) bool {
	a := n.GetSpec().GetAvailability()
	return a == clusterpb.NodeSpec_AVAILABILITY_ACTIVE || a == clusterpb.NodeSpec_AVAILABILITY_UNSPECIFIED
}

// TakesTasks reports whether the node is both active and ready.
func TakesTasks(n *clusterpb.Node) bool { return Active(n) && Well(n) }

// Well reports whether the node is ready for work: it is connected and has no disabling condition.
func Well(n *clusterpb.Node) bool {
	return n.GetStatus().GetState() == clusterpb.NodeStatus_STATE_READY
}

// HasRebooted reports whether a node's host has rebooted between two versions of the node.
func HasRebooted(old, now *clusterpb.Node) bool {
	was, is := old.GetDescription().GetBootId(), now.GetDescription().GetBootId()
	return was != "" && is != "" && was != is
}
