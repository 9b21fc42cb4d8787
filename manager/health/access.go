package health

import (
	"fmt"
	"strings"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/kube/kubeaccess"
	"github.com/muster/muster/internal/text"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// checkAccess reports the Kubernetes objects that an earlier release accepted with a restriction that is not enforced.
func (a *assessment) checkAccess() {
	const check, maxReported = quorumpb.Problem_CHECK_ACCESS, 20
	var messages []string
	for stack := range state.Stacks(a.state) {
		for d := range state.Documents(a.state, stack.GetId()) {
			for _, s := range kubeaccess.Unenforced(d.GetResource(), d.GetContent(), feature.RouteOptions.In(a.state.Cluster())) {
				messages = append(messages, fmt.Sprintf("%s in namespace %s is served without %q, which may restrict access: %s",
					text.Quote(d.GetResource()+"/"+d.GetName()), d.GetStack(), s.Name, kubeaccess.Remedy(d.GetResource(), s)))
			}
		}
	}
	for _, message := range messages[:min(len(messages), maxReported)] {
		setting, _, _ := strings.Cut(message, ", which")
		a.warnf(check, "", "%s", message).list(whypb.Cause_CAUSE_RESTRICTION_UNENFORCED, setting)
	}
	if more := len(messages) - maxReported; more > 0 {
		a.warnf(check, "", `%d more restrictions are not enforced: see "kubectl get events --all-namespaces"`, more)
	}
}
