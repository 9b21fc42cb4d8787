package judge

import (
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/lazyregexp"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/stack"
)

// changesSpec matches the commands and flags that cannot change a service that belongs to a Kubernetes object.
var changesSpec = lazyregexp.New(`muster service (update|rollback|autoscale|rm)\b|--mode\b`)

// forOwner adapts the remedies for a service that belongs to a Kubernetes object. It replaces each remedy that would
// change the service's spec.
func forOwner(remedies []string, svc *clusterpb.Service) []string {
	owner := kubename.Owner(svc.GetSpec().GetLabels())
	if owner == "" || !slices.ContainsFunc(remedies, changesSpec.MatchString) {
		return remedies
	}
	edit := fmt.Sprintf("Correct the manifest and apply it again, or run kubectl edit --namespace %s %s", stack.Of(svc.GetSpec()), owner)
	resolves := slices.ContainsFunc(remedies, func(line string) bool { return strings.HasPrefix(line, resolveAgain) })
	if resolves && !strings.HasPrefix(owner, "cronjobs/") && !strings.HasPrefix(owner, "replicasets/") {
		edit = fmt.Sprintf("%skubectl rollout restart --namespace %s %s", resolveAgain, stack.Of(svc.GetSpec()), owner)
	}
	if strings.HasPrefix(owner, "jobs/") || strings.HasPrefix(owner, "pods/") {
		// Most fields of their containers are immutable.
		edit = fmt.Sprintf("Correct the manifest, and apply it again after kubectl delete --namespace %s %s", stack.Of(svc.GetSpec()), owner)
	}
	return append(slices.DeleteFunc(remedies, changesSpec.MatchString), oneLine(edit))
}
