package network

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
	"github.com/muster/muster/internal/route/bypass"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// CheckBypasses warns of each NodePort or LoadBalancer Service that lets clients avoid the login or the allow list of an
// Ingress. That Service is the backend itself or has the same selector. One of the two must be in changed.
func CheckBypasses(set *objects.Set, routing *Routing, changed []string, r *verdict.Report) {
	services := objects.List[*corev1.Service](set)
	for _, exposed := range services {
		if exposed.Spec.Type != corev1.ServiceTypeNodePort && exposed.Spec.Type != corev1.ServiceTypeLoadBalancer {
			continue
		}
		for _, backend := range services {
			samePods := backend == exposed || len(backend.Spec.Selector) > 0 && maps.Equal(backend.Spec.Selector, exposed.Spec.Selector)
			if samePods && (slices.Contains(changed, backend.Name) || slices.Contains(changed, exposed.Name)) {
				warnOfBypass(exposed, Balancer(backend, routing.Routes[backend.Name]), r)
			}
		}
	}
}

// warnOfBypass warns once for each port of exposed that bypasses a route of backend.
func warnOfBypass(exposed *corev1.Service, backend *clusterpb.BalancerSpec, r *verdict.Report) {
	for _, p := range Balancer(exposed, nil).GetPorts() {
		for _, route := range backend.GetRoutes() {
			sameTarget := slices.ContainsFunc(backend.GetPorts(), func(b *clusterpb.BalancerPort) bool {
				return b.GetPort() == route.GetPort() && b.GetTarget() == p.GetTarget() && b.GetTargetName() == p.GetTargetName()
			})
			if !sameTarget || p.GetProtocol() != clusterpb.Port_PROTOCOL_TCP || len(p.GetPublished()) == 0 {
				continue
			}
			if restriction := bypass.Restriction(route, p.GetPublished()[0].GetAllow()); restriction != "" {
				r.Warn(field.NewPath("spec"), "port %d of the %s Service %s bypasses the Ingress's %s for %s: "+
					"use the type ClusterIP, or LoadBalancer with loadBalancerSourceRanges",
					p.GetPort(), exposed.Spec.Type, exposed.Name, restriction, spec.RouteName(route))
				break
			}
		}
	}
}
