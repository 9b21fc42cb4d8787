package translate

import (
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/network"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
)

// assignController records the controller of an Ingress. It returns other objects unchanged.
func (p *planner) assignController(obj kinds.Object) kinds.Object {
	ingress, ok := obj.(*networkingv1.Ingress)
	if !ok {
		return obj
	}
	old := objects.Get[*networkingv1.Ingress](p.objects, ingress.Name)
	return network.NewClasses(p.objects.AllNamespaces(kinds.IngressClasses)).Assign(ingress, old, &p.report)
}

// claimedIngresses returns a write for each Ingress that muster serves, although the class of another controller was
// created for it. Such a write adds no host or path.
func claimedIngresses(s State) (writes []Write) {
	classes := network.NewClasses(s.Objects(""))
	if len(classes) == 0 {
		return nil
	}
	for _, obj := range s.List(kinds.Ingresses) {
		if ingress, ok := obj.(*networkingv1.Ingress); ok && classes.HandsOver(ingress) {
			writes = append(writes, Write{Object: ingress})
		}
	}
	return writes
}

// StatusWrite returns the write that replaces the status of another controller's stored Ingress, and nothing else.
func StatusWrite(stored *networkingv1.Ingress, status networkingv1.IngressStatus) Write {
	updated := stored.DeepCopy()
	updated.Status = status
	return Write{Object: updated, apply: (*planner).store}
}
