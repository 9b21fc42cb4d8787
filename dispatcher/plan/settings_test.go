package plan

import (
	"fmt"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// viewWithRemovedNodes is a cluster that nodes were removed from.
type viewWithRemovedNodes struct {
	View
	removed int
}

func (v viewWithRemovedNodes) Cluster() *clusterpb.Cluster {
	c := &clusterpb.Cluster{}
	for i := range v.removed {
		c.RemovedNodes = append(c.RemovedNodes, &clusterpb.RemovedNode{Id: fmt.Sprint(i)})
	}
	return c
}

func TestSettingsListRemovedNodes(t *testing.T) {
	for removed, first := range map[int]int{1: 0, maxRemovedNodes: 0, maxRemovedNodes + 7: 7} {
		told := settingsOf(viewWithRemovedNodes{state.NewState(), removed}).GetRemovedNodes()
		if len(told) != removed-first || told[0] != fmt.Sprint(first) {
			t.Errorf("of %d removed nodes %d were sent, starting at %s; want them to start at %d", removed, len(told), told[0], first)
		}
	}
}
