// Package role defines the rules for node roles: the desired role, when a change is complete, and
// which workers may replace a manager.
package role

import (
	"cmp"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// The roles.
const (
	Worker  = clusterpb.NodeRole_NODE_ROLE_WORKER
	Manager = clusterpb.NodeRole_NODE_ROLE_MANAGER
)

// Desired is the role that the node should have.
func Desired(n *clusterpb.Node) clusterpb.NodeRole { return cmp.Or(n.GetSpec().GetRole(), n.GetRole()) }

// Votes reports whether the node is a voting manager.
func Votes(n *clusterpb.Node) bool { return n.GetRole() == Manager && n.GetRaftAddr() != "" }

// Pending describes the step that the node's role change is waiting for, or returns "" if no change
// is in progress.
func Pending(n *clusterpb.Node) string {
	switch want := Desired(n); {
	case n.GetRole() == Manager && want == Worker:
		return "it is still a raft voter"
	case n.GetRole() == Manager && !Votes(n):
		return "it is not a raft voter yet"
	case n.GetRole() == Manager:
		return ""
	case n.GetDescription().GetRunsManager() && !lifecycle.Down(n):
		return "it has not deleted its raft data yet"
	case want == Manager:
		return "it has not connected yet"
	}
	return ""
}

// SpareLabel, with the value [SpareValue], marks a worker that may replace a dead manager. The label is part of the
// node's spec, so a worker cannot set the label itself.
const (
	SpareLabel = "muster.spare"
	SpareValue = "true"
)

// Spare reports whether the node could replace a dead manager now.
func Spare(n *clusterpb.Node) bool {
	return n.GetSpec().GetLabels()[SpareLabel] == SpareValue && Desired(n) == Worker && Pending(n) == "" && lifecycle.Well(n)
}
