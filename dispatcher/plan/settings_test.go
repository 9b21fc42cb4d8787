package plan

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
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
		listed := settingsOf(viewWithRemovedNodes{state.NewState(), removed}).GetRemovedNodes()
		if len(listed) != removed-first || listed[0] != fmt.Sprint(first) {
			t.Errorf("of %d removed nodes %d were sent, starting at %s; want them to start at %d", removed, len(listed), listed[0], first)
		}
	}
}

func TestReconnectWindowDependsOnSize(t *testing.T) {
	w := newWorld(t, addNode("n0")...)
	w.apply(state.RaiseFormat(format.Third, nil))
	w.apply(state.PutClusterSpec(w.st.Cluster().GetVersion(), &clusterpb.ClusterSpec{HeartbeatPeriod: durationpb.New(5 * time.Second)}))
	if got := w.send("n0").GetSettings().GetReconnectWindow(); got != nil {
		t.Errorf("one node with a long heartbeat period has the window %v", got)
	}
	for i := range 128 {
		w.apply(addNode(fmt.Sprint("worker", i))...)
	}
	if got := w.send("n0").GetSettings().GetReconnectWindow().AsDuration(); got != 1500*time.Millisecond {
		t.Errorf("129 nodes have the window %v, want 1.5s", got)
	}
}

func TestHeartbeatPeriodGrowsOnlyAfterTheUpgrade(t *testing.T) {
	w := newWorld(t, state.RaiseFormat(format.Second, nil))
	for i := range 129 {
		w.apply(addNode(fmt.Sprint("n", i))...)
	}
	if s := w.send("n0").GetSettings(); s.GetHeartbeatPeriod().AsDuration() != time.Second || s.GetReconnectWindow() != nil {
		t.Errorf("format 2 has the period %v and the window %v, want 1s and none", s.GetHeartbeatPeriod(), s.GetReconnectWindow())
	}
	w.apply(state.RaiseFormat(format.Third, nil))
	if got := w.send("n0").GetSettings().GetHeartbeatPeriod().AsDuration(); got != 2*time.Second {
		t.Errorf("format 3 has the period %v, want 2s", got)
	}
}
