package validation

import (
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	utilvalidation "k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
)

const maxSliceEndpoints, maxEndpointAddresses = 1000, 100

func endpoints(r *report, e *corev1.Endpoints) {
	for i, subset := range e.Subsets {
		path := field.NewPath("subsets").Index(i)
		r.require(len(subset.Addresses)+len(subset.NotReadyAddresses) > 0, path, "must specify `addresses` or `notReadyAddresses`")
		endpointAddresses(r, path.Child("addresses"), subset.Addresses)
		endpointAddresses(r, path.Child("notReadyAddresses"), subset.NotReadyAddresses)
		for j, port := range subset.Ports {
			at := path.Child("ports").Index(j)
			r.require(port.Name != "" || len(subset.Ports) == 1, at.Child("name"), "")
			endpointPort(r, at, discoveryv1.EndpointPort{Name: &port.Name, Port: &port.Port, Protocol: &port.Protocol})
		}
	}
}

func endpointAddresses(r *report, list *field.Path, addresses []corev1.EndpointAddress) {
	for i, a := range addresses {
		endpointIP(r, list.Index(i).Child("ip"), a.IP)
		optional(r, list.Index(i).Child("hostname"), a.Hostname, dnsLabel)
		optional(r, list.Index(i).Child("nodeName"), ptr.Deref(a.NodeName, ""), dnsSubdomain)
	}
}

func endpointPort(r *report, path *field.Path, port discoveryv1.EndpointPort) {
	optional(r, path.Child("name"), ptr.Deref(port.Name, ""), dnsLabel)
	optionalOneOf(r, path.Child("protocol"), port.Protocol, corev1.ProtocolSCTP, corev1.ProtocolTCP, corev1.ProtocolUDP)
	if port.Port != nil {
		portNumber(r, path.Child("port"), *port.Port)
	}
}

// endpointIP rejects the addresses whose meaning depends on the node. The result is invalid if ip cannot be parsed.
func endpointIP(r *report, path *field.Path, ip string) netip.Addr {
	r.add(utilvalidation.IsValidIPForLegacyField(path, ip, true, nil)...)
	addr, _ := netip.ParseAddr(ip)
	invalidIf(r, addr.IsUnspecified(), path, ip, "may not be unspecified ("+ip+")")
	invalidIf(r, addr.IsLoopback(), path, ip, "may not be in the loopback range (127.0.0.0/8, ::1/128)")
	invalidIf(r, addr.IsLinkLocalUnicast(), path, ip, "may not be in the link-local range (169.254.0.0/16, fe80::/10)")
	invalidIf(r, addr.IsLinkLocalMulticast(), path, ip, "may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)")
	return addr
}

func endpointSlice(r *report, s *discoveryv1.EndpointSlice) {
	if path := field.NewPath("addressType"); r.require(s.AddressType != "", path, "") {
		oneOf(r, path, s.AddressType, discoveryv1.AddressTypeFQDN, discoveryv1.AddressTypeIPv4, discoveryv1.AddressTypeIPv6)
	}
	list := field.NewPath("endpoints")
	if len(s.Endpoints) > maxSliceEndpoints {
		r.add(field.TooMany(list, len(s.Endpoints), maxSliceEndpoints))
	}
	for i, e := range s.Endpoints {
		sliceAddresses(r, list.Index(i).Child("addresses"), e.Addresses, s.AddressType)
		optional(r, list.Index(i).Child("hostname"), ptr.Deref(e.Hostname, ""), dnsLabel)
		optional(r, list.Index(i).Child("nodeName"), ptr.Deref(e.NodeName, ""), dnsSubdomain)
	}
	names := sets.New[string]()
	for i, port := range s.Ports {
		path := field.NewPath("ports").Index(i)
		endpointPort(r, path, port)
		unique(r, names, path.Child("name"), ptr.Deref(port.Name, ""))
	}
}

func sliceAddresses(r *report, list *field.Path, addresses []string, family discoveryv1.AddressType) {
	r.require(len(addresses) > 0, list, "must contain at least 1 address")
	if len(addresses) > maxEndpointAddresses {
		r.add(field.TooMany(list, len(addresses), maxEndpointAddresses))
	}
	if family != discoveryv1.AddressTypeIPv4 && family != discoveryv1.AddressTypeIPv6 {
		return
	}
	for i, ip := range addresses {
		addr := endpointIP(r, list.Index(i), ip)
		invalidIf(r, addr.IsValid() && addr.Is4() != (family == discoveryv1.AddressTypeIPv4), list.Index(i), ip, "must be an "+string(family)+" address")
	}
}
