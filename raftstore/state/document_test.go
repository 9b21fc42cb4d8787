package state_test

import (
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// TestDocumentGolden checks that a recorded log still produces the same state. The rules for translated objects are
// tested in manager/internal/kubeapi.
func TestDocumentGolden(t *testing.T) {
	write := func(stack string, version, index uint64, content string, deleted ...string) []*raftpb.Change {
		c := &raftpb.ChangeStack{Name: stack, Version: version, DocumentsIndex: &index, DeletedDocuments: deleted}
		if content != "" {
			c.Documents = []*clusterpb.Document{{Resource: "secrets", Name: "key", Content: []byte(content)}}
		}
		return []*raftpb.Change{state.ChangeStack(c)}
	}
	s := restoreGolden(t, "document", commands([][]*raftpb.Change{
		write("shop", 0, 0, "one"),
		write("shop", 1, 1, "two"),
		write("shop", 2, 1, "stale"),
		write("blog", 0, 3, "one"),
		write("blog", 4, 4, "", "blog/secrets/key", "shop/secrets/key"),
		write("blog", 0, 4, "resurrected"),
		write("", 0, 6, "without a namespace"),
		write("wiki", 0, 7, "one"),
		{state.ChangeStack(&raftpb.ChangeStack{Name: "wiki", Version: 8, Remove: true})},
	}))
	for id, want := range map[string]string{"shop/secrets/key": "two", "blog/secrets/key": "", "/secrets/key": "without a namespace", "wiki/secrets/key": ""} {
		if d, _ := state.Document(s, id); string(d.GetContent()) != want {
			t.Errorf("document %s is %q, want %q", id, d.GetContent(), want)
		}
	}
	if err := state.CheckDocuments(s, "shop", 2); err != nil {
		t.Errorf("changes of other namespaces cause a conflict: %v", err)
	}
	if err := state.CheckDocuments(s, "wiki", 8); !errdefs.IsConflict(err) {
		t.Errorf("a write from before the stack's removal returns %v, want a conflict", err)
	}
}
