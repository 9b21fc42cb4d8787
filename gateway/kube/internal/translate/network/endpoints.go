package network

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/utils/ptr"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Endpoints is the predecessor of EndpointSlice.
type Endpoints = corev1.Endpoints

// TakesAddresses reports whether a Service gets its endpoints from the Endpoints and EndpointSlices that users write.
func TakesAddresses(svc *corev1.Service) bool {
	return len(svc.Spec.Selector) == 0 && svc.Spec.Type != corev1.ServiceTypeExternalName
}

// ServiceOf returns the name of the Service that an Endpoints or EndpointSlice belongs to, or "".
func ServiceOf(obj kinds.Object) string {
	switch obj := obj.(type) {
	case *Endpoints:
		return obj.Name
	case *discoveryv1.EndpointSlice:
		return obj.Labels[discoveryv1.LabelServiceName]
	}
	return ""
}

// Slices returns the content of an Endpoints or EndpointSlice as slices without metadata, and nil for other objects.
func Slices(obj kinds.Object) []discoveryv1.EndpointSlice {
	switch obj := obj.(type) {
	case *Endpoints:
		return slices.Concat(mirror(obj, discoveryv1.AddressTypeIPv4), mirror(obj, discoveryv1.AddressTypeIPv6))
	case *discoveryv1.EndpointSlice:
		return []discoveryv1.EndpointSlice{{AddressType: obj.AddressType, Endpoints: obj.Endpoints, Ports: obj.Ports}}
	}
	return nil
}

// mirror returns a slice for each subset that has addresses of the family. e may be nil.
func mirror(e *Endpoints, family discoveryv1.AddressType) (list []discoveryv1.EndpointSlice) {
	if e == nil || e.Labels[discoveryv1.LabelSkipMirror] == "true" {
		return nil
	}
	for _, subset := range e.Subsets {
		slice := discoveryv1.EndpointSlice{AddressType: family}
		for _, p := range subset.Ports {
			slice.Ports = append(slice.Ports, discoveryv1.EndpointPort{Name: &p.Name, Port: &p.Port, Protocol: &p.Protocol, AppProtocol: p.AppProtocol})
		}
		for i, a := range slices.Concat(subset.Addresses, subset.NotReadyAddresses) {
			to := discoveryv1.Endpoint{Addresses: []string{a.IP}, NodeName: a.NodeName, TargetRef: a.TargetRef}
			to.Conditions.Ready = new(i < len(subset.Addresses))
			if a.Hostname != "" {
				to.Hostname = &a.Hostname
			}
			if strings.Contains(a.IP, ":") == (family == discoveryv1.AddressTypeIPv6) {
				slice.Endpoints = append(slice.Endpoints, to)
			}
		}
		if len(slice.Endpoints) > 0 {
			list = append(list, slice)
		}
	}
	return list
}

// WrittenAddresses returns the IP addresses that the leader must authorize when obj replaces old, which may be nil. They
// are authorized even if no Service uses them yet, because another user may create the Service.
func WrittenAddresses(obj, old kinds.Object) (ips []string) {
	written := Slices(obj)
	if equality.Semantic.DeepEqual(written, Slices(old)) {
		return nil
	}
	for _, slice := range written {
		for _, e := range slice.Endpoints {
			ips = append(ips, e.Addresses...)
		}
	}
	return ips
}

// Addresses returns the ready endpoints that users have written for a Service.
func Addresses(set *objects.Set, svc *corev1.Service) (list []*clusterpb.BalancerAddress) {
	if !TakesAddresses(svc) {
		return nil
	}
	all := Slices(objects.Get[*Endpoints](set, svc.Name))
	for _, slice := range objects.Select(set, func(s *discoveryv1.EndpointSlice) bool { return ServiceOf(s) == svc.Name }) {
		all = append(all, *slice)
	}
	for _, slice := range all {
		targets := targetsIn(slice.Ports, svc)
		for _, e := range slice.Endpoints {
			// The addresses of one endpoint are interchangeable, and kube-proxy also uses only the first.
			if addr, err := netip.ParseAddr(cmp.Or(e.Addresses...)); err == nil && ptr.Deref(e.Conditions.Ready, true) {
				list = append(list, &clusterpb.BalancerAddress{Ip: addr.String(), Hostname: ptr.Deref(e.Hostname, ""), Targets: targets})
			}
		}
	}
	return list
}

// targetsIn matches a Service's ports with those of a slice by name. As in Kubernetes, targetPort has no effect.
func targetsIn(ports []discoveryv1.EndpointPort, svc *corev1.Service) []uint32 {
	targets := make([]uint32, len(svc.Spec.Ports))
	for i, own := range svc.Spec.Ports {
		for _, p := range ports {
			if ptr.Deref(p.Name, "") == own.Name && ptr.Deref(p.Protocol, corev1.ProtocolTCP) == own.Protocol {
				targets[i] = uint32(ptr.Deref(p.Port, 0))
			}
		}
	}
	return targets
}
