package filter

import (
	"testing"

	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func TestVolumeOfClaimIsNotPruned(t *testing.T) {
	for label, want := range map[string]bool{kubename.OwnerLabel: false, "other": true} {
		v := &clusterpb.Volume{Spec: &clusterpb.VolumeSpec{Labels: map[string]string{label: "persistentvolumeclaims/data"}}}
		if got := UnusedVolume(&controlpb.VolumeView{Volume: v}); got != want {
			t.Errorf("with the label %s, UnusedVolume returns %t", label, got)
		}
	}
}
