package why

import (
	"slices"
	"strings"

	"github.com/muster/muster/manager/api/lookup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/raftstore/state"
)

// findTask is [lookup.Task] that also takes SERVICE.SLOT for the newest task of a slot.
func findTask(st *state.State, name string) (*clusterpb.Task, error) {
	if strings.Contains(name, ".") {
		tasks := pod.Named(st.Tasks(), name, func(nodeID string) string {
			n, _ := st.Node(nodeID)
			return n.GetDescription().GetHostname()
		})
		if len(tasks) > 0 {
			return slices.MinFunc(tasks, lifecycle.NewestFirst), nil
		}
	}
	return lookup.Task(st, name)
}
