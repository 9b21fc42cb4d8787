package translate

import (
	"fmt"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/muster/muster/gateway/kube/internal/translate/network"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
)

// maxOpenWorkloads limits the workloads that the error of a NetworkPolicy names.
const maxOpenWorkloads = 10

// explainOpenPods adds to the errors of a rejected NetworkPolicy which pods it would have protected. A client creates
// the other objects of its manifest anyway. stored contains the objects from before the write.
func (p *planner) explainOpenPods(policy *networkingv1.NetworkPolicy, stored *objects.Set) {
	if !slices.Contains(policy.Spec.PolicyTypes, networkingv1.PolicyTypeIngress) {
		return
	}
	pods := "all pods of namespace " + policy.Namespace
	if policy.Spec.PodSelector.Size() > 0 {
		pods += " with " + metav1.FormatLabelSelector(&policy.Spec.PodSelector)
	}
	text := fmt.Sprintf("; the incoming rules of this manifest are not in force either, so %s are open to every client unless a stored policy selects them", pods)
	var open []string
	for _, obj := range stored.All() {
		if w, ok := asWorkload(obj); ok {
			labels := p.resolve(w).Labels
			if isolated, _ := network.Policy(stored, labels, nil); !isolated && network.Selects(policy, labels) {
				open = append(open, w.Resource+"/"+w.Name)
			}
		}
	}
	if more := len(open) - maxOpenWorkloads; more > 0 {
		open = append(open[:maxOpenWorkloads], fmt.Sprintf("and %d more", more))
	}
	if len(open) > 0 {
		text += " (open now: " + strings.Join(open, ", ") + ")"
	}
	p.report.Errors[len(p.report.Errors)-1].Detail += text
}
