package judge

import (
	"testing"

	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

func TestRollbackCommandFitsTheOwner(t *testing.T) {
	for owner, want := range map[string]string{
		"":                "muster service rollback shop_web",
		"deployments/web": "kubectl rollout undo --namespace shop deployments/web",
		"pods/web":        "",
	} {
		svc := &clusterpb.Service{Spec: &clusterpb.ServiceSpec{Name: "shop_web", Labels: map[string]string{stack.Label: "shop", kubename.OwnerLabel: owner}}}
		if got := rollbackCommand(state.NewState(), svc); got != want {
			t.Errorf("owner %q: got %q, want %q", owner, got, want)
		}
	}
}
