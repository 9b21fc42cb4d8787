package judge

import (
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/stack"
)

func TestRemediesOfAKubernetesWorkloadUseKubectl(t *testing.T) {
	given := []string{"Fix it: muster service update --image IMAGE shop_web", "See muster service logs shop_web"}
	svc := &clusterpb.Service{Spec: &clusterpb.ServiceSpec{Labels: map[string]string{stack.Label: "shop"}}}
	if got := forOwner(slices.Clone(given), svc); !slices.Equal(got, given) {
		t.Errorf("an ordinary service got %q", got)
	}
	svc.Spec.Labels[kubename.OwnerLabel] = "deployments/web"
	if got := forOwner(slices.Clone(given), svc); len(got) != 2 || got[0] != given[1] || !strings.HasSuffix(got[1], "kubectl edit --namespace shop deployments/web") {
		t.Errorf("a Deployment got %q", got)
	}
}

func TestRemediesRecreateJobsAndPods(t *testing.T) {
	t.Parallel()
	for _, owner := range []string{"jobs/migrate", "pods/shell"} {
		svc := &clusterpb.Service{Spec: &clusterpb.ServiceSpec{Labels: map[string]string{kubename.OwnerLabel: owner}}}
		got := forOwner([]string{"Use a job: --mode replicated-job"}, svc)
		if len(got) != 1 || !strings.Contains(got[0], "kubectl delete") {
			t.Errorf("remedies for %s = %q, want only kubectl delete", owner, got)
		}
	}
}
