package state_test

import (
	"fmt"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// TestStackGolden checks that a recorded log still produces the same state. The rules are tested through
// manager/api/stack.
func TestStackGolden(t *testing.T) {
	deploy := func(version uint64, content string, a, b uint32) *raftpb.ChangeStack {
		c := &raftpb.ChangeStack{
			Name: "shop", Version: version,
			Revisions: []*clusterpb.StackRevision{{Number: version + 1, Files: []*clusterpb.ResolvedFile{{FileId: "key", Revision: version + 1}}}},
			Files:     []*raftpb.PutFile{{Id: "key", Version: version, Spec: &clusterpb.FileSpec{Kind: file.Secret, Name: "key"}, Content: []byte(content)}},
		}
		for i, published := range []uint32{a, b} {
			name := fmt.Sprint("s", i)
			c.Services = append(c.Services, &raftpb.PutService{Id: name, Version: version, Spec: &clusterpb.ServiceSpec{
				Name: name, Labels: map[string]string{stack.Label: "shop"}, Ports: []*clusterpb.Port{{Published: published, Target: 80}},
			}})
		}
		return c
	}
	s := restoreGolden(t, "stack", commands([][]*raftpb.Change{
		{state.ChangeStack(deploy(0, "one", 80, 81)), state.CreateTask(&clusterpb.Task{Id: "t", ServiceId: "s1"})},
		{state.ChangeStack(deploy(1, "two", 81, 80))},
		{state.ChangeStack(deploy(1, "too late", 82, 83))},
		{state.ChangeStack(deploy(2, "one port twice", 82, 82))},
		{state.ChangeStack(&raftpb.ChangeStack{Name: "shop", Version: 2, Retired: []*clusterpb.ObjectRef{{Kind: stack.Service, Id: "s1"}, {Kind: stack.Secret, Id: "key"}}})},
		{state.DeleteTask("t"), state.SweepStack("shop")},
	}))
	record, _ := state.Stack(s, "shop")
	if record.GetVersion() != 6 || len(record.GetRevisions()) != 2 || len(record.GetRetired()) != 0 {
		t.Errorf("the stack is %v, want two revisions and everything swept", record)
	}
	if left := state.StackServices(s, "shop"); len(left) != 1 || left[0].GetPorts()[0].GetPublished() != 81 {
		t.Errorf("its services are %v, want s0 on port 81", left)
	}
	if content, _ := s.FileContent("key", 1); string(content) != "one" {
		t.Errorf("the history keeps %q of the pruned secret", content)
	}
}
