package slot

import (
	"cmp"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// surplus picks the slots to remove. The "keep" argument is the number of slots that remain. The function uses Swarm's
// order: first the slots that are not serving or are waiting for a replacement, then the slots on the node that has the
// most serving slots of the service, then the slots with the highest numbers. As in Kubernetes, more restarts in place
// take precedence over a higher number.
func surplus(slots []Slot, keep uint32, nodes Nodes) (gone []Slot) {
	excess := len(slots) - int(keep)
	if excess <= 0 {
		return nil
	}
	var idle []Slot
	perNode := make(map[string][]Slot)
	for _, s := range slots {
		if t := servingForGood(s, nodes); t != nil {
			perNode[t.GetNodeId()] = append(perNode[t.GetNodeId()], s)
		} else {
			idle = append(idle, s)
		}
	}
	for _, on := range perNode {
		slices.SortFunc(on, compareExpendable)
	}
	slices.Reverse(idle)
	gone = append(gone, idle[:min(excess, len(idle))]...)
	for len(gone) < excess {
		fullest := ""
		for node, on := range perNode {
			if fullest == "" || hasMoreSlots(on, perNode[fullest]) {
				fullest = node
			}
		}
		on := perNode[fullest]
		gone = append(gone, on[len(on)-1])
		perNode[fullest] = on[:len(on)-1]
		if len(on) == 1 {
			delete(perNode, fullest)
		}
	}
	return gone
}

// servingForGood returns a serving task of the slot that is neither lost nor waiting for a replacement, or nil.
func servingForGood(s Slot, nodes Nodes) *clusterpb.Task {
	for _, t := range s.Tasks {
		if lifecycle.Serving(t) && Lost(t, nodes) == "" && !StandsBy(s.Newest(), t) {
			return t
		}
	}
	return nil
}

// hasMoreSlots reports whether node a serves more slots than node b. The most expendable slot breaks a tie.
func hasMoreSlots(a, b []Slot) bool {
	return cmp.Or(cmp.Compare(len(a), len(b)), compareExpendable(a[len(a)-1], b[len(b)-1])) > 0
}

// compareExpendable orders serving slots so that the first one to remove comes last.
func compareExpendable(a, b Slot) int {
	return cmp.Or(cmp.Compare(pod.Restarts(a.Serving().GetStatus()), pod.Restarts(b.Serving().GetStatus())), cmp.Compare(a.Number, b.Number))
}
