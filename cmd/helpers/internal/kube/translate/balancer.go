package translate

import (
	"bytes"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/cmd/helpers/internal/kube/kinds"
	"github.com/muster/muster/cmd/helpers/internal/kube/translate/network"
	"github.com/muster/muster/cmd/helpers/internal/kube/translate/objects"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// routingBefore returns the namespace's routes before obj changes, or nil if obj cannot affect any balancer.
func (p *planner) routingBefore(obj kinds.Object) *network.Routing {
	switch obj.(type) {
	case *corev1.Service, *networkingv1.Ingress, *corev1.Secret:
		return network.Route(p.objects)
	}
	return nil
}

// updateBalancers adds the changed balancers and certificates to the request. It compares the namespace's routing with
// the routing from before the write. If the written object is a Service, its balancer is always added.
func (p *planner) updateBalancers(before *network.Routing, written kinds.Object) {
	if before == nil {
		return
	}
	after := network.Route(p.objects)
	_, isService := written.(*corev1.Service)
	changed := objects.Select(p.objects, func(svc *corev1.Service) bool {
		return isService && svc.Name == written.GetName() ||
			!slices.EqualFunc(before.Routes[svc.Name], after.Routes[svc.Name], func(a, b *clusterpb.Route) bool { return proto.Equal(a, b) })
	})
	for _, svc := range changed {
		b := network.Balancer(svc, after.Routes[svc.Name])
		p.report.Check(field.NewPath("spec"), spec.ValidateBalancer(b))
		p.request.Balancers = append(p.request.Balancers, b)
	}
	for _, name := range slices.Sorted(maps.Keys(after.Certificates)) {
		if f := after.Certificates[name]; !bytes.Equal(f.GetContent(), before.Certificates[name].GetContent()) {
			p.declared().Files = append(p.declared().Files, f)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(before.Certificates)) {
		if after.Certificates[name] == nil {
			p.remove(clusterpb.ObjectRef_KIND_SECRET, name)
		}
	}
}
