package definition_test

import (
	"testing"

	"github.com/muster/muster/manager/internal/volume/definition"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// TestDefinitionHasRemovedSecret checks that a stack can be restored after a rollback to a secret that was removed.
func TestDefinitionHasRemovedSecret(t *testing.T) {
	labels := map[string]string{stack.Label: "shop"}
	web := func(version uint64, files ...*clusterpb.FileReference) *raftpb.Change {
		task := &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "app", Files: files}}}
		return state.PutService(&raftpb.PutService{Id: "s1", Version: version, Spec: &clusterpb.ServiceSpec{Name: "shop_web", Labels: labels, Task: task}})
	}
	key := &raftpb.PutFile{Id: "f1", Spec: &clusterpb.FileSpec{Kind: file.Secret, Name: "key", Labels: labels}, Content: []byte("one")}
	st := storetest.State(t, state.PutFile(key), web(0, &clusterpb.FileReference{Kind: file.Secret, Name: "key"}))
	st = storetest.Apply(t, st, web(st.Index), state.RetireFile("f1"))
	if d, _ := definition.Running(st, "shop"); len(d.GetObjects().GetFiles()) != 0 {
		t.Errorf("the definition has %v, which only the history uses", d.GetObjects().GetFiles())
	}

	svc, _ := st.Service("s1")
	st = storetest.Apply(t, st, state.RollBack("s1", svc.GetSpecVersion(), svc.GetUpdate(), svc.GetHistory()[0]))
	d, _ := definition.Running(st, "shop")
	if files := d.GetObjects().GetFiles(); len(files) != 1 || string(files[0].GetContent()) != "one" {
		t.Errorf("after a rollback, the definition has %v, want the removed secret", files)
	}
}
