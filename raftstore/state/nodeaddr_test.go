package state_test

import (
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestDataPathConflicts(t *testing.T) {
	cmd := &raftpb.Command{ProposedAt: &timestamppb.Timestamp{Seconds: 1}}
	for id, addr := range map[string]string{"a": "::ffff:192.0.2.1", "b": "192.0.2.2", "c": "", "L": "::ffff:127.0.0.2"} {
		cmd.Changes = append(cmd.Changes, state.PutNode(&raftpb.PutNode{Id: id}),
			state.ObserveNode(&raftpb.ObserveNode{Id: id, Description: &clusterpb.NodeDescription{DataAddr: addr, WireguardKey: []byte(id)}}))
	}
	s, out := state.NewState().Apply(1, cmd)
	if out.Err != nil {
		t.Fatal(out.Err)
	}
	for want, d := range map[string]*clusterpb.NodeDescription{
		"L":   nil,
		"aL":  {DataAddr: "192.0.2.1"},
		"bL":  {DataAddr: "192.0.2.9", WireguardKey: []byte("b")},
		"bcL": {DataAddr: "::ffff:192.0.2.2", WireguardKey: []byte("c")},
	} {
		var got []byte
		for n := range state.DataPathConflicts(s, d) {
			got = append(got, n.GetId()...)
		}
		if string(got) != want {
			t.Errorf("%v conflicts with %s, want %s", d, got, want)
		}
	}
}
