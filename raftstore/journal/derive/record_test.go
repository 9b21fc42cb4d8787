package derive_test

import (
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/proto/audit"
	auditpb "github.com/muster/muster/proto/audit/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/id"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/journal/derive"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestNodeCannotImpersonateAnother(t *testing.T) {
	changes := []*raftpb.Change{state.CreateCluster(&raftpb.CreateCluster{Id: "c"})}
	for nodeID, name := range map[string]string{"first": "m1", "impostor": "m1", "honest": "w1"} {
		changes = append(changes, state.PutNode(&raftpb.PutNode{Id: nodeID, Role: clusterpb.NodeRole_NODE_ROLE_WORKER}),
			state.ObserveNode(&raftpb.ObserveNode{Id: nodeID, Description: &clusterpb.NodeDescription{Hostname: name}}))
	}
	before := storetest.State(t, changes...)
	for nodeID, want := range map[string]string{"impostor": "impostor", "honest": "w1"} {
		note := audit.ToNote(&auditpb.Record{Time: timestamppb.Now(), Id: id.New(), Result: audit.OK})
		cmd := &raftpb.Command{ProposedAt: timestamppb.New(before.Time), Origin: &eventspb.Origin{NodeId: nodeID}, Changes: []*raftpb.Change{state.Note(note)}}
		after, out := before.Apply(before.Index+1, cmd)
		if got := derive.Records(before, after, cmd, out); len(got) != 1 || got[0].GetNode() != want {
			t.Errorf("%s: %v", nodeID, got)
		}
	}
}
