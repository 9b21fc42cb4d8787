package kinds

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds/defaults"
)

// prepareAddresses completes the address fields of a Service, as on a cluster that has only IPv4.
func prepareAddresses(spec *corev1.ServiceSpec) {
	if spec.Type == corev1.ServiceTypeExternalName {
		return
	}
	if spec.ClusterIP != "" && len(spec.ClusterIPs) == 0 {
		spec.ClusterIPs = []string{spec.ClusterIP}
	}
	if spec.IPFamilyPolicy == nil {
		spec.IPFamilyPolicy = new(corev1.IPFamilyPolicySingleStack)
	}
	if len(spec.IPFamilies) == 0 {
		spec.IPFamilies = []corev1.IPFamily{corev1.IPv4Protocol}
	}
}

// prepareServiceUpdate keeps the allocated values that the update omits. If the Service's type changes, the values that
// do not apply to the new type are cleared, except for values that the update itself has changed. A patch that changes
// only the type is therefore valid.
func prepareServiceUpdate(spec, old *corev1.ServiceSpec) {
	switch {
	case old.Type == corev1.ServiceTypeExternalName:
	case spec.Type == corev1.ServiceTypeExternalName:
		if spec.ClusterIP == old.ClusterIP {
			spec.ClusterIP, spec.ClusterIPs = "", nil
		}
		spec.IPFamilies, spec.IPFamilyPolicy, spec.InternalTrafficPolicy = nil, nil, nil
	case spec.ClusterIP == "":
		spec.ClusterIP = old.ClusterIP
	case spec.ClusterIP != old.ClusterIP && slices.Equal(spec.ClusterIPs, old.ClusterIPs):
		spec.ClusterIPs = nil
	}
	prepareAddresses(spec)
	prepareNodePorts(spec, old)
	if defaults.External(old) && !defaults.External(spec) && spec.ExternalTrafficPolicy == old.ExternalTrafficPolicy {
		spec.ExternalTrafficPolicy = ""
	}
	if old.Type == corev1.ServiceTypeLoadBalancer && spec.Type != corev1.ServiceTypeLoadBalancer {
		spec.AllocateLoadBalancerNodePorts, spec.LoadBalancerClass, spec.HealthCheckNodePort = nil, nil, 0
	}
}

func prepareNodePorts(spec, old *corev1.ServiceSpec) {
	uses := func(s *corev1.ServiceSpec, nodePort int32) bool {
		return slices.ContainsFunc(s.Ports, func(p corev1.ServicePort) bool { return p.NodePort == nodePort })
	}
	published := spec.Type == corev1.ServiceTypeNodePort || spec.Type == corev1.ServiceTypeLoadBalancer
	requested := &corev1.ServiceSpec{Ports: slices.Clone(spec.Ports)}
	for i := range spec.Ports {
		port := &spec.Ports[i]
		if !published && uses(old, port.NodePort) {
			port.NodePort = 0
		}
		for _, was := range old.Ports {
			if published && port.NodePort == 0 && was.Name == port.Name && !uses(requested, was.NodePort) {
				port.NodePort = was.NodePort
			}
		}
	}
}
