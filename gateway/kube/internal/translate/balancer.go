package translate

import (
	"bytes"
	"maps"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/network"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	"github.com/muster/muster/internal/route/routeopt"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// routingBefore returns the namespace's routes before obj changes, or nil if obj cannot affect any balancer.
func (p *planner) routingBefore(obj kinds.Object) *network.Routing {
	switch obj.(type) {
	case *corev1.Service, *networkingv1.Ingress, *corev1.Secret:
		return network.Route(p.objects)
	case *corev1.ConfigMap:
		if len(objects.Select(p.objects, func(ingress *networkingv1.Ingress) bool { return network.MayRefer(ingress, obj.GetName()) })) > 0 {
			return network.Route(p.objects)
		}
	}
	return nil
}

// updateBalancers adds the changed balancers and their secrets to the request. It compares the namespace's routing with
// the routing from before the write.
func (p *planner) updateBalancers(before *network.Routing, written kinds.Object) {
	if before == nil {
		return
	}
	after := network.Route(p.objects)
	changed := changedBalancers(before, after, written)
	p.declareBalancers(before, after, changed)
	network.CheckBypasses(p.objects, after, changed, &p.report)
}

// declareBalancers adds the named balancers to the request, and the secrets that differ between two routings.
func (p *planner) declareBalancers(before, after *network.Routing, balancers []string) {
	mayBeMissing := make(map[string]bool) // by secret
	for _, name := range balancers {
		p.updateBalancer(name, after.Routes[name])
		for _, route := range after.Routes[name] {
			// Release eb4b120e stored no secrets for options, or for the routes without a backend.
			for _, secret := range routeopt.Secrets(route) {
				mayBeMissing[secret] = mayBeMissing[secret] || len(before.Unserved) > 0 || network.HasOptions(route)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(after.Secrets)) {
		f := after.Secrets[name]
		missing, used := mayBeMissing[name]
		// That release also ignored the certificates that need a repair.
		if missing || used && network.NeedsRepair(f) || !bytes.Equal(f.GetContent(), before.Secrets[name].GetContent()) {
			p.declared().Files = append(p.declared().Files, f)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(before.Secrets)) {
		if after.Secrets[name] == nil {
			p.remove(clusterpb.ObjectRef_KIND_SECRET, name)
		}
	}
}

// changedBalancers returns the sorted names of the balancers whose routes differ. It always includes the balancer of a
// written Service, and the balancers of a written Ingress's routes that an earlier release did not store.
func changedBalancers(before, after *network.Routing, written kinds.Object) (changed []string) {
	if _, isService := written.(*corev1.Service); isService {
		changed = append(changed, written.GetName())
	}
	_, isIngress := written.(*networkingv1.Ingress)
	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(before.Routes)), maps.Keys(after.Routes)) {
		same := slices.EqualFunc(before.Routes[name], after.Routes[name], func(a, b *clusterpb.Route) bool { return proto.Equal(a, b) })
		if !same || isIngress && slices.Contains(slices.Concat(after.Unserved[name], after.WithOptions[name]), written.GetName()) {
			changed = append(changed, name)
		}
	}
	// Routes that were stored before the cluster had a DNS provider have tls=internal. They must change together,
	// because a host has one certificate.
	if ordered := after.OrderedWildcards(); isIngress || slices.ContainsFunc(changed, func(name string) bool { return slices.Contains(ordered, name) }) {
		changed = append(changed, ordered...)
	}
	slices.Sort(changed)
	return slices.Compact(changed)
}

// updateAddresses declares the balancers that the write of an Endpoints or EndpointSlice affects. Either old or next may
// be nil.
func (p *planner) updateAddresses(old, next kinds.Object) {
	p.request.EndpointAddresses = network.WrittenAddresses(next, old)
	routing := sync.OnceValue(func() *network.Routing { return network.Route(p.objects) })
	var changed []string
	for _, name := range slices.Compact([]string{network.ServiceOf(old), network.ServiceOf(next)}) {
		switch svc := objects.Get[*corev1.Service](p.objects, name); {
		case svc == nil:
		case network.TakesAddresses(svc):
			changed = append(changed, changedBalancers(routing(), routing(), svc)...)
		case name == network.ServiceOf(next):
			p.report.Warn(field.NewPath("metadata"), "the addresses get no traffic: the Service %s has a selector or an external name", name)
		}
	}
	if len(changed) > 0 {
		p.declareBalancers(routing(), routing(), slices.Compact(slices.Sorted(slices.Values(changed))))
	}
}

// updateBalancer declares a balancer, or removes it if it has neither a Service nor routes.
func (p *planner) updateBalancer(name string, routes []*clusterpb.Route) {
	b := network.Placeholder(p.objects.Namespace, name, routes)
	if svc := objects.Get[*corev1.Service](p.objects, name); svc != nil {
		b = network.Balancer(svc, routes)
		b.Addresses = network.Addresses(p.objects, svc)
	} else if len(routes) == 0 {
		p.remove(clusterpb.ObjectRef_KIND_BALANCER, name)
		return
	}
	p.report.Check(field.NewPath("spec"), spec.ValidateBalancer(b))
	p.request.Balancers = append(p.request.Balancers, b)
}
