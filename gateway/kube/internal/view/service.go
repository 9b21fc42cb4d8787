package view

import (
	"cmp"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/utils/ptr"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// completeService sets the addresses and ports that the cluster has allocated. For a Service of type LoadBalancer,
// every node acts as the load balancer.
func completeService(s *corev1.Service, b *clusterpb.Balancer, nodeAddresses []string) {
	s.Status = corev1.ServiceStatus{}
	if addresses := b.GetVirtual().GetAddresses(); len(addresses) > 0 {
		s.Spec.ClusterIP, s.Spec.ClusterIPs, s.Spec.IPFamilies = addresses[0], addresses[:1], []corev1.IPFamily{familyOf(addresses[0])}
	}
	if s.Spec.Type != corev1.ServiceTypeNodePort && s.Spec.Type != corev1.ServiceTypeLoadBalancer {
		return
	}
	s.Spec.Ports = slices.Clone(s.Spec.Ports)
	for i, allocated := range b.GetPorts()[:min(len(b.GetPorts()), len(s.Spec.Ports))] {
		if published := allocated.GetPublished(); len(published) > 0 && ptr.Deref(s.Spec.AllocateLoadBalancerNodePorts, true) {
			s.Spec.Ports[i].NodePort = cmp.Or(s.Spec.Ports[i].NodePort, int32(published[0].GetPort()))
		}
	}
	if s.Spec.Type == corev1.ServiceTypeLoadBalancer && !slices.ContainsFunc(b.GetPorts(), isUnpublished) {
		for _, address := range nodeAddresses {
			s.Status.LoadBalancer.Ingress = append(s.Status.LoadBalancer.Ingress, corev1.LoadBalancerIngress{
				IP: address, IPMode: new(corev1.LoadBalancerIPModeVIP),
			})
		}
	}
}

// isUnpublished reports whether a port is missing from the nodes because another object has already published the same
// port number.
func isUnpublished(p *clusterpb.BalancerPort) bool {
	return !slices.ContainsFunc(p.GetPublished(), func(published *clusterpb.PublishedPort) bool { return published.GetPort() == p.GetPort() })
}

func familyOf(address string) corev1.IPFamily {
	if a, err := netip.ParseAddr(address); err == nil && a.Is6() {
		return corev1.IPv6Protocol
	}
	return corev1.IPv4Protocol
}

func ingressStatus(nodeAddresses []string) (s networkingv1.IngressStatus) {
	for _, address := range nodeAddresses {
		s.LoadBalancer.Ingress = append(s.LoadBalancer.Ingress, networkingv1.IngressLoadBalancerIngress{IP: address})
	}
	return s
}
