package kubeapi

import (
	"fmt"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestPodsOfAPushedTagGetAWarning(t *testing.T) {
	f := newFixture(t)
	f.Commit(&raftpb.Change{Kind: &raftpb.Change_RaiseFormat{RaiseFormat: &raftpb.RaiseFormat{Format: format.Fourth}}})
	report := func(node string, taggedAt int64, loaded bool) *raftpb.Change {
		return state.ObserveNode(&raftpb.ObserveNode{Id: node, Images: &raftpb.NodeImages{Images: []*clusterpb.NodeImage{
			{Name: "docker.io/library/nginx:latest", Digest: digest.FromString(node).String(), Loaded: loaded, TaggedAt: taggedAt},
		}}})
	}
	for i, node := range []string{"m", "n"} {
		f.Commit(state.PutNode(&raftpb.PutNode{Id: node, Role: clusterpb.NodeRole_NODE_ROLE_MANAGER}), report(node, int64(i+1), true))
	}
	f.Commit(report("n", 2, false))
	resp, err := f.send(f.request("objects{" + web("replicated{}", "", "") + "}"))
	if err != nil || !strings.Contains(fmt.Sprint(resp.GetWarnings()), digest.FromString("n").String()+", not the registry's latest image") {
		t.Errorf("%q, %v; want a warning that pods stay on the pushed build", resp.GetWarnings(), err)
	}
}

func TestUndoRestoresTheDigestOfTheRevision(t *testing.T) {
	// In format 4, a revision outlives the service's history, which scaling fills.
	for stateFormat, scalings := range map[uint32]int{format.Third: 1, format.Fourth: 12} {
		f := newFixture(t)
		f.Commit(&raftpb.Change{Kind: &raftpb.Change_RaiseFormat{RaiseFormat: &raftpb.RaiseFormat{Format: stateFormat}}},
			state.PutNode(&raftpb.PutNode{Id: "m", Role: clusterpb.NodeRole_NODE_ROLE_MANAGER}))
		digestOf := func(version int64) string { return digest.FromString(fmt.Sprint(version)).String() }
		build := func(version int64) {
			f.Commit(state.ObserveNode(&raftpb.ObserveNode{Id: "m", Images: &raftpb.NodeImages{Images: []*clusterpb.NodeImage{
				{Name: "docker.io/library/nginx:latest", Digest: digestOf(version), Loaded: true, TaggedAt: version},
			}}}))
		}
		revision := func(name string, replicas int) string {
			return fmt.Sprintf(`put{resource:"replicasets" name:%[1]q} revisions{key:"shop_web" value:"replicasets/%[1]s"} objects{%s}`,
				name, web(fmt.Sprintf("replicated{replicas:%d}", replicas), fmt.Sprintf("args:%q", name), ""))
		}
		expect := func(step, fields string, version int64, warnings int) {
			t.Helper()
			resp, err := f.send(f.request(fields))
			svc, _ := f.State().ServiceByName("shop_web")
			if got := pod.Pinned(svc.GetImages(), "nginx"); err != nil || !strings.HasSuffix(got, digestOf(version)) || len(resp.GetWarnings()) != warnings {
				t.Errorf("format %d, %s: %s, %q, %v; want build %d and %d warnings", stateFormat, step, got, resp.GetWarnings(), err, version, warnings)
			}
		}
		f.write(revision("unpinned", 1))
		build(1)
		expect("apply", revision("a", 1), 1, 0)
		build(2)
		for replicas := range scalings {
			expect("restart and scale", revision("b", replicas), 2, 0)
		}
		expect("undo", revision("a", 1)+" undo:true", 1, 0)
		expect("a ConfigMap changes", `revisions{key:"shop_web" value:"replicasets/a"} objects{`+web("replicated{}", `env:"A=b"`, "")+"}", 1, 0)
		build(3)
		expect("apply an earlier template", revision("b", 1), 3, 1)
		expect("undo without a digest", revision("unpinned", 1)+" undo:true", 3, 1)
	}
}
