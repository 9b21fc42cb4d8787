package defaults

import (
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

func service(spec *corev1.ServiceSpec) {
	value(&spec.Type, corev1.ServiceTypeClusterIP)
	value(&spec.SessionAffinity, corev1.ServiceAffinityNone)
	switch spec.SessionAffinity {
	case corev1.ServiceAffinityNone:
		spec.SessionAffinityConfig = nil
	case corev1.ServiceAffinityClientIP:
		pointer(&spec.SessionAffinityConfig, corev1.SessionAffinityConfig{})
		pointer(&spec.SessionAffinityConfig.ClientIP, corev1.ClientIPConfig{})
		pointer(&spec.SessionAffinityConfig.ClientIP.TimeoutSeconds, corev1.DefaultClientIPServiceAffinitySeconds)
	}
	for i := range spec.Ports {
		port := &spec.Ports[i]
		value(&port.Protocol, corev1.ProtocolTCP)
		if port.TargetPort == intstr.FromInt32(0) || port.TargetPort == intstr.FromString("") {
			port.TargetPort = intstr.FromInt32(port.Port)
		}
	}
	if External(spec) {
		value(&spec.ExternalTrafficPolicy, corev1.ServiceExternalTrafficPolicyCluster)
	}
	if spec.Type != corev1.ServiceTypeExternalName {
		pointer(&spec.InternalTrafficPolicy, corev1.ServiceInternalTrafficPolicyCluster)
	}
	if spec.Type == corev1.ServiceTypeLoadBalancer {
		pointer(&spec.AllocateLoadBalancerNodePorts, true)
	}
}

func endpointPorts(ports []corev1.EndpointPort) {
	for i := range ports {
		value(&ports[i].Protocol, corev1.ProtocolTCP)
	}
}

func slicePorts(ports []discoveryv1.EndpointPort) {
	for i := range ports {
		pointer(&ports[i].Name, "")
		pointer(&ports[i].Protocol, corev1.ProtocolTCP)
	}
}

// External reports whether clients outside the cluster can reach the Service, so that externalTrafficPolicy applies.
func External(spec *corev1.ServiceSpec) bool {
	return spec.Type == corev1.ServiceTypeNodePort || spec.Type == corev1.ServiceTypeLoadBalancer ||
		spec.Type == corev1.ServiceTypeClusterIP && len(spec.ExternalIPs) > 0
}

func networkPolicy(spec *networkingv1.NetworkPolicySpec) {
	protocols := func(ports []networkingv1.NetworkPolicyPort) {
		for i := range ports {
			pointer(&ports[i].Protocol, corev1.ProtocolTCP)
		}
	}
	for _, rule := range spec.Ingress {
		protocols(rule.Ports)
	}
	for _, rule := range spec.Egress {
		protocols(rule.Ports)
	}
	if len(spec.PolicyTypes) == 0 {
		spec.PolicyTypes = []networkingv1.PolicyType{networkingv1.PolicyTypeIngress}
		if len(spec.Egress) > 0 {
			spec.PolicyTypes = append(spec.PolicyTypes, networkingv1.PolicyTypeEgress)
		}
	}
}
