package view

import (
	"cmp"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/network"
	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/kube/kubeaccess"
)

// HasRouteOptions reports whether the cluster's state format can store the options of routes.
func (s *State) HasRouteOptions() bool { return feature.RouteOptions.At(s.Format) }

// markIngresses marks all Ingresses if the state format changes, because the format determines which of their
// restrictions are enforced.
func (b *batch) markIngresses(nextFormat uint32) {
	if nextFormat == b.Format {
		return
	}
	for _, documents := range b.documents {
		for key := range documents {
			if key.Resource == kinds.Ingresses {
				b.mark(key)
			}
		}
	}
}

// restrictionEvents returns a warning for each unenforced restriction that an earlier release accepted.
func restrictionEvents(obj kinds.Object, routeOptions bool) (events []kinds.Object) {
	const reason = "RestrictionNotEnforced"
	resource, at := kinds.Of(obj), obj.GetCreationTimestamp()
	namespace := cmp.Or(obj.GetNamespace(), obj.GetName()) // a Namespace contains its own events
	for _, s := range network.Unenforced(obj, routeOptions) {
		uid := derivedUID(string(obj.GetUID()), reason, s.Name)
		events = append(events, &corev1.Event{
			ObjectMeta: metav1.ObjectMeta{
				Name: obj.GetName() + "." + strings.ReplaceAll(string(uid), "-", "")[:16], Namespace: namespace, UID: uid, CreationTimestamp: at,
			},
			InvolvedObject: corev1.ObjectReference{
				APIVersion: resource.GroupVersion().String(), Kind: resource.Kind, Namespace: obj.GetNamespace(), Name: obj.GetName(), UID: obj.GetUID(),
			},
			Type: corev1.EventTypeWarning, Reason: reason,
			Message: "Served without " + s.Name + ", which may restrict access: " + kubeaccess.Remedy(resource.Plural, s),
			Source:  corev1.EventSource{Component: "muster"}, ReportingController: "muster", FirstTimestamp: at, LastTimestamp: at, Count: 1,
		})
	}
	return events
}
