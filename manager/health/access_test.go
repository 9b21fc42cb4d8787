package health

import (
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestStoredIngressWithUnenforcedRestriction(t *testing.T) {
	s := newScene()
	st := storetest.State(t, state.CreateCluster(s.cluster))
	for id, n := range s.nodes {
		st = storetest.Apply(t, st, state.PutNode(n), state.ObserveNode(s.seen[id]))
	}
	st = storetest.Apply(t, st, state.ChangeStack(&raftpb.ChangeStack{Name: "shop", DocumentsIndex: new(st.Index), Documents: []*clusterpb.Document{
		{Resource: "ingresses", Name: "admin", Content: []byte(`{"spec":{"ingressClassName":"tailscale"}}`)},
		{Resource: "ingresses", Name: "web", Content: []byte(`{"spec":{"ingressClassName":"nginx"}}`)},
	}}))
	const want = `"ingresses/admin" in namespace shop is served without "spec.ingressClassName"`
	if h := Assess(st, s.Evidence, now); !h.GetHealthy() || len(h.GetProblems()) != 1 || !strings.HasPrefix(h.GetProblems()[0].GetMessage(), want) {
		t.Errorf("healthy: %t, problems: %v", h.GetHealthy(), h.GetProblems())
	}
}
