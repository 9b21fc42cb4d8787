package plan

import (
	"slices"

	"github.com/muster/muster/internal/route/entrynode"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/raftstore/state"
)

// WithdrawnNodes returns the sorted IDs of the nodes that must get no visitors, because other nodes serve routes
// better. hasFaults is also true if the faulty nodes are the best ones left.
func WithdrawnNodes(st *state.State) (ids []string, hasFaults bool) {
	return entrynode.Withdrawn(st.Cluster().GetSpec(), st.Nodes(), func(nodeID string) bool { return isNeeded(st, nodeID) })
}

// isNeeded reports whether some routed services run only on a node, and no more than that run only on other nodes.
func isNeeded(st *state.State, nodeID string) bool {
	isHere := func(e *dispatchpb.MeshEndpoint) bool { return e.GetNodeId() == nodeID }
	isElsewhere := func(e *dispatchpb.MeshEndpoint) bool { return !isHere(e) }
	onlyHere, onlyElsewhere := make(map[string]bool), make(map[string]bool)
	for h := range st.Hosts() {
		for _, r := range h.GetRoutes() {
			switch tasks := onLiveNodes(st, routeTargets(st, r)); {
			case len(tasks) == 0:
			case !slices.ContainsFunc(tasks, isElsewhere):
				onlyHere[r.GetOwnerId()] = true
			case !slices.ContainsFunc(tasks, isHere):
				onlyElsewhere[r.GetOwnerId()] = true
			}
		}
	}
	return len(onlyHere) >= max(1, len(onlyElsewhere))
}
