package stack

import (
	"strings"
	"testing"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/manager/api/apitest"
	"github.com/muster/muster/manager/api/stack/plan"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	kubepb "github.com/muster/muster/proto/kube/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

func TestRetainedVolumeOutlivesItsClaimAndNamespace(t *testing.T) {
	store := apitest.New(t, state.CreateCluster(&raftpb.CreateCluster{Id: "c", Format: format.Fifth}))
	claim := []*clusterpb.Document{{Resource: "persistentvolumeclaims", Name: "data", Content: []byte("{}")}}
	write := func(r *kubepb.WriteDocumentsRequest, warning string, exists bool) {
		t.Helper()
		r.Stack, r.Index = "shop", store.State().Index
		change, warnings, err := plan.Documents(store.State(), nil, r)
		if got := strings.Join(warnings, "\n"); err != nil || !strings.Contains(got, warning) || (got == "") != (warning == "") {
			t.Fatalf("got %q and %v, want %q", got, err, warning)
		}
		store.Commit(change)
		_, ok := store.State().Volume("shop_data")
		equal(t, "the volume exists", ok, exists)
	}
	apply := func(reclaim string) *kubepb.WriteDocumentsRequest {
		labels := map[string]string{stack.Label: "shop", kubename.OwnerLabel: "persistentvolumeclaims/data"}
		if reclaim != "" {
			labels[kubename.ReclaimLabel] = reclaim
		}
		return &kubepb.WriteDocumentsRequest{Put: claim, Objects: &clusterpb.ObjectSet{Volumes: []*clusterpb.DeclaredVolume{{
			Spec: &clusterpb.VolumeSpec{Name: "shop_data", Labels: labels}, Policy: &clusterpb.VolumePolicy{Scope: clusterpb.VolumePolicy_SCOPE_SINGLE},
		}}}}
	}
	deleteClaim := func() *kubepb.WriteDocumentsRequest {
		return &kubepb.WriteDocumentsRequest{Delete: claim, Remove: []*clusterpb.ObjectRef{{Kind: stack.Volume, Name: "shop_data"}}}
	}
	write(apply(kubename.Retain), "", true)
	write(deleteClaim(), "volume shop_data is retained", true)
	write(&kubepb.WriteDocumentsRequest{Delete: []*clusterpb.Document{{Resource: "namespaces", Name: "shop"}}}, "is retained", true)
	write(apply(""), "the new claim has its data", true)
	write(deleteClaim(), "is retained", true)
	write(apply("Delete"), "the new claim has its data", true)
	write(deleteClaim(), "", false)
}
