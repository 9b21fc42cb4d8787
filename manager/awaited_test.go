package manager

import (
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/internal/volume/lease/grant"
	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// TestNodesThatNeverConnect checks that a worker that joined but never connected is removed an hour
// later. A leader change restarts that hour.
func TestNodesThatNeverConnect(t *testing.T) {
	w := controltest.New(t)
	w.Now = time.Now().Add(-30 * time.Minute)
	w.Apply(state.CreateCluster(&raftpb.CreateCluster{Id: "c"}))
	w.AddNode("connected")
	put := func(id string, role clusterpb.NodeRole) {
		w.Apply(state.PutNode(&raftpb.PutNode{Id: id, Role: role}))
	}
	put("worker", clusterpb.NodeRole_NODE_ROLE_WORKER)
	put("manager", clusterpb.NodeRole_NODE_ROLE_MANAGER) // must not be removed, because it may be a voter
	leaderControllers := controllers(w.State, grant.NewLedger(), nil)
	start := time.Now()
	late := start.Add(20 * time.Minute)
	for _, tt := range []struct {
		at   time.Time
		want []string
	}{
		{start.Add(time.Minute), []string{"connected", "manager", "worker"}},
		{late, []string{"connected", "late", "manager", "worker"}},
		{start.Add(59 * time.Minute), []string{"connected", "late", "manager", "worker"}},
		{start.Add(time.Hour + time.Second), []string{"connected", "late", "manager"}},
		{late.Add(time.Hour + time.Second), []string{"connected", "manager"}},
	} {
		w.Now = tt.at
		if w.Now.Equal(late) {
			put("late", clusterpb.NodeRole_NODE_ROLE_WORKER)
		}
		w.Settle(leaderControllers...)
		var got []string
		for n := range w.State.Nodes() {
			got = append(got, n.GetId())
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%v after the term started: %v, want %v", w.Now.Sub(start), got, tt.want)
		}
		if due, ok := w.Due(); !ok || due.Sub(w.Now) > time.Hour {
			t.Errorf("the next check is in %v, want within an hour", due.Sub(w.Now))
		}
	}
	if removed := w.State.Cluster().GetRemovedNodes(); len(removed) != 2 || removed[0].GetExpiresAt().AsTime().Before(w.Now.Add(24*time.Hour)) {
		t.Errorf("revoked nodes = %v, want both revoked for the certificate lifetime", removed)
	}
}
