package view

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/binding"
	"github.com/muster/muster/internal/kube/kubename"
)

// RootCA returns the cluster's root certificates as PEM.
func (s *State) RootCA() string { return s.rootCA }

// OrdersWildcards reports whether the cluster can order wildcard certificates.
func (s *State) OrdersWildcards() bool { return s.ordersWildcards }

// setRootCA applies new root certificates, unless roots is empty.
func (b *batch) setRootCA(roots []byte) {
	if len(roots) == 0 {
		return
	}
	b.rootCA = string(roots)
	b.dirty[unit{kind: builtinUnit}] = true
	for namespace := range b.documents {
		b.markAll(namespace, kinds.Namespaces)
	}
}

// IsProvided reports whether a namespace or the cluster has an object with this key without any document.
func IsProvided(key Key) bool {
	if key.Resource == kinds.StorageClasses {
		return key.Name == binding.LocalPath
	}
	for _, b := range kubename.BuiltinServices() {
		if key.Namespace == b.Namespace && key.Name == b.Name {
			return key.Resource == kinds.Services || key.Resource == kinds.Endpoints || key.Resource == kinds.EndpointSlices
		}
	}
	return key.Resource == kinds.ServiceAccounts && key.Name == defaultAccount || key.Resource == kinds.ConfigMaps && key.Name == kubename.RootCAConfigMap
}

// namespaceObjects returns the provided objects of a namespace that no document replaces.
func (s *State) namespaceObjects(n *corev1.Namespace) (list []kinds.Object) {
	meta := func(resource, name string) (_ metav1.ObjectMeta, missing bool) {
		return metav1.ObjectMeta{
			Name: name, Namespace: n.Name, UID: derivedUID(resource, string(n.UID)), CreationTimestamp: n.CreationTimestamp,
		}, s.stored(Key{resource, n.Name, name}) == nil
	}
	if m, missing := meta(kinds.ServiceAccounts, defaultAccount); missing {
		list = append(list, &corev1.ServiceAccount{ObjectMeta: m})
	}
	if m, missing := meta(kinds.ConfigMaps, kubename.RootCAConfigMap); missing && s.rootCA != "" {
		list = append(list, &corev1.ConfigMap{ObjectMeta: m, Data: map[string]string{kubename.RootCAKey: s.rootCA}})
	}
	for _, b := range kubename.BuiltinServices() {
		if m, missing := meta(kinds.Services, b.Name); missing && b.Namespace == n.Name {
			list = append(list, builtinService(b, m)...)
		}
	}
	return list
}

// builtinService returns a Service with its Endpoints and EndpointSlice. The only endpoint is the cluster IP itself,
// because pods cannot connect to the addresses of nodes.
func builtinService(b kubename.Service, meta metav1.ObjectMeta) []kinds.Object {
	meta.Labels = b.Labels
	svc := &corev1.Service{ObjectMeta: meta, Spec: corev1.ServiceSpec{
		ClusterIP: b.Address, ClusterIPs: []string{b.Address},
		IPFamilies: []corev1.IPFamily{corev1.IPv4Protocol}, IPFamilyPolicy: new(corev1.IPFamilyPolicySingleStack),
	}}
	slice := newSlice(svc)
	slice.Name = b.Name
	slice.Endpoints = []discoveryv1.Endpoint{{Addresses: []string{b.Address}, Conditions: discoveryv1.EndpointConditions{Ready: new(true)}}}
	for _, p := range b.Ports {
		number, protocol := int32(p.Number), corev1.Protocol(strings.ToUpper(p.Protocol))
		svc.Spec.Ports = append(svc.Spec.Ports, corev1.ServicePort{Name: p.Name, Protocol: protocol, Port: number, TargetPort: intstr.FromInt32(number)})
		slice.Ports = append(slice.Ports, discoveryv1.EndpointPort{Name: &p.Name, Protocol: &protocol, Port: &number})
	}
	kinds.Default(svc)
	meta.UID = derivedUID(kinds.Endpoints, string(svc.UID))
	subset := corev1.EndpointSubset{Addresses: []corev1.EndpointAddress{{IP: b.Address}}, Ports: targetPorts(svc, nil)}
	return []kinds.Object{svc, slice, &corev1.Endpoints{ObjectMeta: meta, Subsets: []corev1.EndpointSubset{subset}}}
}
