package plan

import (
	"slices"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

func TestImagesOfRevisionsAreKeptAndReplicated(t *testing.T) {
	images := map[string]*clusterpb.ResolvedImages{"s_a": {Images: []*clusterpb.ResolvedImage{{Image: "old:1", Pinned: "old:1@" + digest1}}}}
	objects := &clusterpb.ObjectSet{Services: []*clusterpb.DeclaredService{{Spec: &clusterpb.ServiceSpec{
		Name: "s_a", Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "old:1"}}},
	}}}}
	for name, change := range map[string]*raftpb.ChangeStack{
		"stack":      {Name: "s", Revisions: []*clusterpb.StackRevision{{Objects: objects, Images: images}}},
		"unresolved": {Name: "s", Revisions: []*clusterpb.StackRevision{{Objects: objects}}},
		"workload":   {Name: "s", DocumentsIndex: new(uint64), Documents: []*clusterpb.Document{{Resource: "replicasets", Name: "a", Images: images}}},
	} {
		w := newWorld(t, slices.Concat(addNode("n1"), addNode("n2"))...)
		w.apply(setArchitecture("n1", "amd64"), setArchitecture("n2", "amd64"), reportImages("n1", "docker.io/library/old:1="+digest1+" copy"))
		expect := func(want int) {
			t.Helper()
			users := ImageUsers(w.st, digest1, []string{"docker.io/library/old:1"})
			for _, p := range []*Plan{w.plan, First(w.st, w.st.Index)} {
				keep, fetch := p.imagePlacement.of("n1").GetKeep(), p.imagePlacement.of("n2").GetFetch()
				if len(keep) != want || len(fetch) != want || len(users) != want || NamedImages(w.st)[digest1] != (want > 0) {
					t.Errorf("%s: keep %v, fetch %v, users %q; want %d of each", name, keep, fetch, users, want)
				}
			}
		}
		change.Services = []*raftpb.PutService{{Id: "b", Spec: &clusterpb.ServiceSpec{Name: "s_b", Labels: map[string]string{stack.Label: "s"}}}}
		w.apply(state.ChangeStack(change))
		expect(1)
		w.apply(state.ChangeStack(&raftpb.ChangeStack{Name: "s", Version: w.st.Index, Remove: true}))
		expect(0)
	}
}

func TestReplicaOfARemovedManagersTagIsKept(t *testing.T) {
	const app = "docker.io/library/app:1="
	w := newWorld(t, &raftpb.Change{Kind: &raftpb.Change_RaiseFormat{RaiseFormat: &raftpb.RaiseFormat{Format: format.Fourth}}})
	w.apply(addNode("n1")...)
	w.apply(state.PutNode(&raftpb.PutNode{Id: "m", Role: clusterpb.NodeRole_NODE_ROLE_MANAGER}),
		reportImages("m", app+digest1+" loaded"), reportImages("n1", app+digest1+" copy"), state.DeleteNode("m", nil))
	if keep := w.plan.imagePlacement.of("n1").GetKeep(); len(keep) != 1 || !GivenElsewhere(w.st, "n1", digest1) {
		t.Errorf("the node keeps %v, want the replica protected from cleanup and pruning", keep)
	}
}
