package fill

import (
	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/manager/orchestrator/slot"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// keepOrphans plans a service whose Kubernetes pods have outlived their workload. No slot is added, and a slot ends with
// its pod or, in a global service, with its node.
func (p planner) keepOrphans(slots []slot.Slot) (changes []*raftpb.Change) {
	for _, s := range slots {
		switch _, hasNode := p.nodes.Node(s.Node); {
		case len(s.Wanted()) == 0 && kubepod.Gone(s.Newest()), s.Node != "" && !hasNode:
			changes = append(changes, removeAll(s.Tasks, "its pod has no workload")...)
		case !p.isSteady(s):
			changes = append(changes, retire(s, p.reconcileSlot(s))...)
		}
	}
	return changes
}
