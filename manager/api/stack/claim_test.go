package stack

import (
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/manager/api/apitest"
	"github.com/muster/muster/manager/api/stack/plan"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	kubepb "github.com/muster/muster/proto/kube/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// The deletion of a claim pauses its volume. A recovery cancels the removal of the volume, but not the pause.
func TestNewClaimActivatesTheVolumeOfADeletedClaim(t *testing.T) {
	t.Run("created by a claim", func(t *testing.T) {
		reapplyClaim(t, &clusterpb.VolumePolicy{Scope: clusterpb.VolumePolicy_SCOPE_SINGLE})
	})
	t.Run("created by a StatefulSet's pod", func(t *testing.T) { reapplyClaim(t, nil) })
}

func reapplyClaim(t *testing.T, policy *clusterpb.VolumePolicy) {
	t.Helper()
	store := apitest.New(t, state.CreateCluster(&raftpb.CreateCluster{Id: "c", Format: format.Third}))
	want := &clusterpb.VolumeSpec{Name: "shop_data", Labels: map[string]string{stack.Label: "shop", kubename.OwnerLabel: "persistentvolumeclaims/data"}}
	claim := []*clusterpb.Document{{Resource: "persistentvolumeclaims", Name: "data", Content: []byte("{}")}}
	write := func(r *kubepb.WriteDocumentsRequest) {
		t.Helper()
		r.Stack, r.Index = "shop", store.State().Index
		change, _, err := plan.Documents(store.State(), nil, r)
		if err != nil {
			t.Fatal(err)
		}
		store.Commit(change)
	}
	apply := func() {
		write(&kubepb.WriteDocumentsRequest{Put: claim, Objects: &clusterpb.ObjectSet{Volumes: []*clusterpb.DeclaredVolume{{Spec: want, Policy: policy}}}})
	}
	stored := func() *clusterpb.Volume {
		v, _ := store.State().Volume(want.GetName())
		return v
	}
	apply()
	store.Commit(state.UpdateVolume(&raftpb.UpdateVolume{Name: want.GetName(), Version: stored().GetVersion(), Labels: want.GetLabels(), Availability: volume.Pause}))
	apply()
	equal(t, "while the claim exists", volume.Availability(stored()), volume.Pause)
	write(&kubepb.WriteDocumentsRequest{Delete: claim})
	store.Commit(state.CancelVolumeOrders())
	equal(t, "after the recovery", volume.Availability(stored()), volume.Pause)
	apply()
	equal(t, "with a new claim", volume.Availability(stored()), volume.Active)
}

func TestPlaceholderReplacesOnlyAnUnusedVolume(t *testing.T) {
	const unprovisioned = `{"status":{"conditions":[{"type":"muster.kube.unprovisioned"}]}}`
	labels := map[string]string{stack.Label: "shop", kubename.OwnerLabel: "persistentvolumeclaims/data", kubename.ReclaimLabel: kubename.Retain}
	own := &clusterpb.VolumeSpec{Name: "shop_data", Labels: labels}
	placeholder := &clusterpb.VolumeSpec{Name: "shop_data", Labels: labels, Options: map[string]string{"type": "unbound", "device": "unbound"}}
	for name, tt := range map[string]struct {
		content  string
		onNode   []*clusterpb.NodeVolume
		replaced bool
	}{
		"unprovisioned":  {unprovisioned, nil, true},
		"provisioned":    {"{}", nil, false},
		"data on a node": {unprovisioned, []*clusterpb.NodeVolume{{Spec: own}}, false},
	} {
		store := apitest.New(t, state.CreateCluster(&raftpb.CreateCluster{Id: "c", Format: format.Newest}), state.PutNode(&raftpb.PutNode{Id: "n", Spec: &clusterpb.NodeSpec{}}))
		write := func(content string, v *clusterpb.VolumeSpec) error {
			change, _, err := plan.Documents(store.State(), nil, &kubepb.WriteDocumentsRequest{
				Stack: "shop", Index: store.State().Index, Objects: &clusterpb.ObjectSet{Volumes: []*clusterpb.DeclaredVolume{{Spec: v}}},
				Put: []*clusterpb.Document{{Resource: "persistentvolumeclaims", Name: "data", Content: []byte(content)}},
			})
			if err == nil {
				store.Commit(change)
			}
			return err
		}
		if err := write(tt.content, own); err != nil {
			t.Fatal(err)
		}
		store.Commit(state.ObserveNode(&raftpb.ObserveNode{Id: "n", Volumes: &raftpb.NodeVolumes{Volumes: tt.onNode}}))
		equal(t, name+" is rejected", errdefs.IsFailedPrecondition(write("{}", placeholder)), !tt.replaced)
		v, _ := store.State().Volume("shop_data")
		equal(t, name+" is replaced", kubename.IsUnbound(v.GetSpec().GetOptions()), tt.replaced)
		equal(t, name+" is removed", v.GetRemoved(), false)
	}
}
