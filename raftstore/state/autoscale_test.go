package state_test

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

func TestAutoscaleGolden(t *testing.T) {
	put := func(version uint64) []*raftpb.Change {
		return []*raftpb.Change{state.PutService(&raftpb.PutService{Id: "web", Version: version, Spec: &clusterpb.ServiceSpec{Name: "web"}})}
	}
	decide := func(version uint64, replicas uint32) []*raftpb.Change {
		return []*raftpb.Change{state.AutoscaleService(&clusterpb.Service{Id: "web", Version: version}, &clusterpb.AutoscalePolicy{Max: 20}, replicas, "load")}
	}
	log := [][]*raftpb.Change{put(0)}
	for n := uint32(1); n <= 12; n++ {
		log = append(log, decide(uint64(n), n))
	}
	log = append(log, put(13), decide(13, 20)) // put keeps the autoscaled replica count and makes the decision stale
	svc, _ := restoreGolden(t, "autoscale", commands(log)).Service("web")
	decisions := svc.GetAutoscale().GetDecisions()
	if spec.Replicas(svc.GetSpec()) != 12 || len(decisions) != 10 || decisions[9].GetFrom() != 11 || len(svc.GetHistory()) != 0 || svc.GetSpecVersion() != 1 {
		t.Errorf("service is %v, want 12 replicas, the last 10 decisions, no history and no rollout", svc)
	}
}
