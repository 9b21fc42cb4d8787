package state_test

import (
	"maps"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// TestJobGolden checks that changes based on a stale status are skipped.
func TestJobGolden(t *testing.T) {
	put := func(name string) *raftpb.Change {
		return state.PutService(&raftpb.PutService{Id: name, Spec: &clusterpb.ServiceSpec{
			Name: name, Mode: &clusterpb.ServiceSpec_GlobalJob{GlobalJob: new(clusterpb.GlobalJobMode)},
		}})
	}
	first := func(name string, to clusterpb.JobRun_State) *clusterpb.Service {
		return &clusterpb.Service{Id: name, Job: &clusterpb.JobStatus{Version: 1, LastNumber: 1, Runs: []*clusterpb.JobRun{{Number: 1, State: to}}}}
	}
	s := restoreGolden(t, "job", commands([][]*raftpb.Change{
		{put("kept"), put("expired"), put("new")},
		{state.SetJobStatus("kept", first("kept", job.Completed).GetJob())},
		{state.SetJobStatus("kept", first("kept", job.Failed).GetJob())},
		{state.ExpireJob(first("kept", job.Completed)), state.ExpireJob(first("expired", job.Completed)), state.ExpireJob(first("gone", job.Completed))},
	}))
	got := make(map[string]clusterpb.JobRun_State)
	for svc := range s.Services() {
		got[svc.GetId()] = job.Current(svc.GetJob()).GetState()
	}
	if want := map[string]clusterpb.JobRun_State{"kept": job.Completed, "new": job.Running}; !maps.Equal(got, want) {
		t.Errorf("jobs are %v, want %v", got, want)
	}
}
