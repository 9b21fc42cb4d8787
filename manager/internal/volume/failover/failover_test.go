package failover

import (
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestFailoverChecksImages(t *testing.T) {
	digest := "sha256:" + strings.Repeat("1", 64)
	svc := &clusterpb.Service{
		Spec:   &clusterpb.ServiceSpec{Name: "db", Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "db"}}}},
		Images: []*clusterpb.ResolvedImage{{Image: "db", Pinned: "db@" + digest}},
	}
	for name, tt := range map[string]struct {
		holder               clusterpb.NodeStatus_State
		built                bool
		objections, warnings int
	}{
		"built, on a ready node": {holder: clusterpb.NodeStatus_STATE_READY, built: true},
		"built, on a down node":  {holder: clusterpb.NodeStatus_STATE_DOWN, built: true, objections: 1},
		"pulled, on a down node": {holder: clusterpb.NodeStatus_STATE_DOWN, warnings: 1},
	} {
		images := &raftpb.NodeImages{Images: []*clusterpb.NodeImage{{Name: "db", Digest: digest, Loaded: tt.built}}}
		f := Plan{state: storetest.State(t,
			state.PutNode(&raftpb.PutNode{Id: "a", Spec: &clusterpb.NodeSpec{}}),
			state.ObserveNode(&raftpb.ObserveNode{Id: "a", Status: &clusterpb.NodeStatus{State: tt.holder}, Images: images}))}
		if f.checkImages(svc); len(f.Objections) != tt.objections || len(f.Warnings) != tt.warnings {
			t.Errorf("%s: objections %q, warnings %q", name, f.Objections, f.Warnings)
		}
	}
}
