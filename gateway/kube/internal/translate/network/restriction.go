package network

import (
	"encoding/json"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
	"github.com/muster/muster/internal/kubeaccess"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// Unenforced returns the settings of an object that may restrict access, and that are neither applied nor waived.
func Unenforced(obj kinds.Object) []kubeaccess.Setting {
	resource := kinds.Of(obj).Plural
	if !kubeaccess.Covers(resource) {
		return nil
	}
	content, _ := json.Marshal(obj) // cannot fail for a decoded object
	return kubeaccess.Unenforced(resource, content)
}

// CheckRestrictions rejects the unenforced settings of an object. old is nil on creation. A setting that an earlier
// release stored causes only a warning, unless the write exposes something new. Such an object can therefore still be
// labeled, applied again and finalized.
func CheckRestrictions(obj, old kinds.Object, r *verdict.Report) {
	var stored []kubeaccess.Setting
	if exposesSame(obj, old) {
		stored = Unenforced(old)
	}
	risk := "expose the backend"
	if _, ok := obj.(*corev1.Namespace); ok {
		risk = "admit the pods that it forbids"
	}
	for _, s := range Unenforced(obj) {
		path, remedy := field.NewPath(s.Name), kubeaccess.Remedy(kinds.Of(obj).Plural, s)
		if _, annotated := obj.GetAnnotations()[s.Name]; annotated {
			path = field.NewPath("metadata", "annotations").Key(s.Name)
		} else if _, labeled := obj.GetLabels()[s.Name]; labeled {
			path = field.NewPath("metadata", "labels").Key(s.Name)
		}
		if slices.Contains(stored, s) {
			r.Warn(path, "not enforced, which could %s: %s", risk, remedy)
		} else {
			r.Reject(path, "not supported, and ignoring it could %s: %s", risk, remedy)
		}
	}
}

func exposesSame(obj, old kinds.Object) bool {
	switch obj := obj.(type) {
	case *corev1.Namespace:
		return old != nil
	case *networkingv1.Ingress:
		was, ok := old.(*networkingv1.Ingress)
		return ok && equality.Semantic.DeepEqual(obj.Spec, was.Spec)
	case *corev1.Service:
		was, ok := old.(*corev1.Service)
		return ok && obj.Spec.Type == was.Spec.Type && slices.EqualFunc(obj.Spec.Ports, was.Spec.Ports, func(a, b corev1.ServicePort) bool {
			return a.Port == b.Port && a.Protocol == b.Protocol && a.TargetPort == b.TargetPort
		})
	}
	return false
}

// LacksRestrictedRoute reports whether a path of an Ingress has an allow list but no route. Release eb4b120e omitted the
// route while the path had no backend. balancer returns the balancer of a Service, or nil.
func LacksRestrictedRoute(ingress *networkingv1.Ingress, balancer func(namespace, name string) *clusterpb.Balancer) bool {
	return slices.ContainsFunc(rules(ingress, &verdict.Report{}), func(r rule) bool {
		routes := balancer(ingress.Namespace, r.backend.Name).GetSpec().GetRoutes()
		return len(r.route.GetAllow()) > 0 && !slices.ContainsFunc(routes, func(live *clusterpb.Route) bool {
			return spec.RouteName(live) == spec.RouteName(r.route)
		})
	})
}
