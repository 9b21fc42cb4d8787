package view

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/network"
	"github.com/muster/muster/proto/lifecycle"
)

const (
	// sliceSlots is the number of a workload's slots that share an EndpointSlice.
	sliceSlots = 100
	// maxEndpoints is the number of addresses at which Kubernetes truncates an Endpoints object.
	maxEndpoints = 1000
)

// selectingServices returns the Services of a namespace that have a selector.
func (s *State) selectingServices(namespace string) (list []*corev1.Service) {
	for _, d := range s.documents[namespace] {
		if svc, ok := d.object.(*corev1.Service); ok && hasEndpoints(svc) {
			list = append(list, svc)
		}
	}
	return list
}

func hasEndpoints(svc *corev1.Service) bool {
	return len(svc.Spec.Selector) > 0 && svc.Spec.Type != corev1.ServiceTypeExternalName
}

// isEndpoint reports whether a Service with a selector lists the pod.
func isEndpoint(svc *corev1.Service, p *pod) bool {
	for key, value := range svc.Spec.Selector {
		if have, ok := p.Labels[key]; !ok || have != value {
			return false
		}
	}
	return len(p.addresses()) > 0 && !lifecycle.Ended(p.Task.GetStatus().GetState())
}

// markService marks all endpoints of a Service whose document was written or deleted.
func (b *batch) markService(key Key) {
	b.dirty[unit{kind: endpointsUnit, key: key}] = true
	for u := range b.outputs {
		if u.kind == sliceUnit && u.key == key {
			b.dirty[u] = true
		}
	}
	for _, w := range b.workloads.byOwner[key.Namespace] {
		for first := 0; first < len(w.slots); first += sliceSlots {
			b.dirty[unit{kind: sliceUnit, key: key, workload: w, number: uint32(first)}] = true
		}
	}
}

// markEndpoints marks the endpoints that change when the pods of a slot change from before to after.
func (b *batch) markEndpoints(selecting []*corev1.Service, w *workload, slot uint32, before, after []*pod) {
	if slices.EqualFunc(before, after, sameEndpoint) {
		return
	}
	for _, svc := range selecting {
		selected := func(p *pod) bool { return isEndpoint(svc, p) }
		if slices.ContainsFunc(before, selected) || slices.ContainsFunc(after, selected) {
			key := Key{kinds.Services, svc.Namespace, svc.Name}
			b.dirty[unit{kind: endpointsUnit, key: key}] = true
			b.dirty[unit{kind: sliceUnit, key: key, workload: w, number: slot - slot%sliceSlots}] = true
		}
	}
}

func sameEndpoint(a, b *pod) bool {
	return a.uid == b.uid && a.Spec == b.Spec && a.node == b.node && a.ready == b.ready && a.terminating == b.terminating &&
		lifecycle.Ended(a.Task.GetStatus().GetState()) == lifecycle.Ended(b.Task.GetStatus().GetState()) &&
		slices.Equal(a.addresses(), b.addresses()) && maps.Equal(a.Labels, b.Labels)
}

// portGroup contains the pods on which a Service's ports have the same numbers.
type portGroup struct {
	ports []corev1.EndpointPort
	pods  []*pod
}

// groupByPorts adds each candidate that is an endpoint of svc to the group with the same port numbers, and creates
// missing groups. It stops once the total number of pods in all groups reaches the limit.
func groupByPorts(groups []portGroup, svc *corev1.Service, candidates iter.Seq[*pod], limit int) []portGroup {
	for _, g := range groups {
		limit -= len(g.pods)
	}
	var spec *corev1.PodSpec
	var i int
	for p := range candidates {
		if limit <= 0 {
			break
		}
		if !isEndpoint(svc, p) {
			continue
		}
		if p.Spec != spec {
			ports := targetPorts(svc, p.Spec)
			spec, i = p.Spec, slices.IndexFunc(groups, func(g portGroup) bool { return slices.Equal(g.ports, ports) })
			if i < 0 {
				groups, i = append(groups, portGroup{ports: ports}), len(groups)
			}
		}
		groups[i].pods = append(groups[i].pods, p)
		limit--
	}
	return groups
}

// targetPorts resolves a Service's ports for a pod. It omits the named ports that the pod does not declare.
func targetPorts(svc *corev1.Service, spec *corev1.PodSpec) (ports []corev1.EndpointPort) {
	for _, p := range svc.Spec.Ports {
		number := p.TargetPort.IntVal
		if p.TargetPort.Type == intstr.String {
			number = namedPort(spec, p.TargetPort.StrVal, p.Protocol)
		}
		if number != 0 {
			ports = append(ports, corev1.EndpointPort{Name: p.Name, Port: number, Protocol: p.Protocol, AppProtocol: p.AppProtocol})
		}
	}
	return ports
}

func namedPort(spec *corev1.PodSpec, name string, protocol corev1.Protocol) int32 {
	for _, c := range slices.Concat(spec.Containers, spec.InitContainers) {
		for _, p := range c.Ports {
			if p.Name == name && p.Protocol == protocol {
				return p.ContainerPort
			}
		}
	}
	return 0
}

func (p *pod) reference() *corev1.ObjectReference {
	return &corev1.ObjectReference{Kind: "Pod", Namespace: p.Namespace, Name: p.Name, UID: p.uid}
}

// hostnameIn returns the pod's host name under the Service's domain, or "" if it has none.
func (p *pod) hostnameIn(svc *corev1.Service) string {
	if p.Labels[appsv1.StatefulSetPodNameLabel] != "" && svc.Spec.ClusterIP == corev1.ClusterIPNone {
		return p.Name
	}
	if p.Spec.Subdomain == svc.Name {
		return p.Spec.Hostname
	}
	return ""
}

// renderSlices returns a Service's EndpointSlices for one range of w's slots. The range has sliceSlots slots, and the
// parameter "first" is the number of its first slot.
func (s *State) renderSlices(key Key, w *workload, first uint32) (list []kinds.Object) {
	svc, ok := s.stored(key).(*corev1.Service)
	if !ok || !hasEndpoints(svc) {
		return nil
	}
	for _, g := range groupByPorts(nil, svc, w.podsOfSlots(int(first), int(first)+sliceSlots), maxEndpoints) {
		id := []string{w.name, strconv.Itoa(int(first))}
		for _, p := range g.ports {
			id = append(id, fmt.Sprint(p.Name, "=", p.Port))
		}
		slice := newSlice(svc, id...)
		slice.AddressType = discoveryv1.AddressType(familyOf(g.pods[0].addresses()[0]))
		for _, p := range g.ports {
			slice.Ports = append(slice.Ports, discoveryv1.EndpointPort{Name: &p.Name, Port: &p.Port, Protocol: &p.Protocol, AppProtocol: p.AppProtocol})
		}
		for _, p := range g.pods {
			e := discoveryv1.Endpoint{
				Addresses: p.addresses()[:1], NodeName: &p.node, TargetRef: p.reference(),
				Conditions: discoveryv1.EndpointConditions{
					Ready: new(p.serving() || svc.Spec.PublishNotReadyAddresses), Serving: &p.ready, Terminating: &p.terminating,
				},
			}
			if name := p.hostnameIn(svc); name != "" {
				e.Hostname = &name
			}
			slice.Endpoints = append(slice.Endpoints, e)
		}
		list = append(list, slice)
	}
	return list
}

// newSlice returns an empty EndpointSlice whose name depends only on the Service and on id.
func newSlice(svc *corev1.Service, id ...string) *discoveryv1.EndpointSlice {
	uid := derivedUID(append(id, string(svc.UID))...)
	return &discoveryv1.EndpointSlice{
		ObjectMeta: metav1.ObjectMeta{
			Name: svc.Name + "-" + string(uid[:8]), Namespace: svc.Namespace, UID: uid, CreationTimestamp: svc.CreationTimestamp,
			Labels:          withEntries(svc.Labels, discoveryv1.LabelServiceName, svc.Name, discoveryv1.LabelManagedBy, "muster"),
			OwnerReferences: controlledBy(svc),
		},
		AddressType: discoveryv1.AddressTypeIPv4,
	}
}

// renderEndpoints returns a Service's Endpoints. For a Service that selects no pods, it also returns an empty
// EndpointSlice, as in Kubernetes.
func (s *State) renderEndpoints(key Key) []kinds.Object {
	svc, ok := s.stored(key).(*corev1.Service)
	written, _ := s.stored(Key{kinds.Endpoints, key.Namespace, key.Name}).(*corev1.Endpoints)
	if !ok || !hasEndpoints(svc) {
		return renderWritten(written, svc)
	}
	var groups []portGroup
	for _, w := range s.workloads.in(key.Namespace) {
		groups = groupByPorts(groups, svc, w.pods(), maxEndpoints)
	}
	e := &corev1.Endpoints{ObjectMeta: metav1.ObjectMeta{
		Name: svc.Name, Namespace: svc.Namespace, UID: derivedUID(kinds.Endpoints, string(svc.UID)), CreationTimestamp: svc.CreationTimestamp, Labels: svc.Labels,
	}}
	if written != nil {
		e.ObjectMeta = written.ObjectMeta
	}
	if len(groups) == 0 {
		return []kinds.Object{e, newSlice(svc)}
	}
	for _, g := range groups {
		subset := corev1.EndpointSubset{Ports: g.ports}
		for _, p := range g.pods {
			address := corev1.EndpointAddress{IP: p.addresses()[0], Hostname: p.hostnameIn(svc), NodeName: &p.node, TargetRef: p.reference()}
			if p.serving() || svc.Spec.PublishNotReadyAddresses {
				subset.Addresses = append(subset.Addresses, address)
			} else if !p.terminating {
				subset.NotReadyAddresses = append(subset.NotReadyAddresses, address)
			}
		}
		if len(subset.Addresses)+len(subset.NotReadyAddresses) > 0 && (len(g.ports) > 0 || len(svc.Spec.Ports) == 0) {
			e.Subsets = append(e.Subsets, subset)
		}
	}
	return []kinds.Object{e}
}

// renderWritten returns a user's Endpoints, and the EndpointSlices that mirror it. Both arguments may be nil.
func renderWritten(e *network.Endpoints, svc *corev1.Service) []kinds.Object {
	if e == nil {
		return nil
	}
	list := []kinds.Object{shallowCopy(e)}
	if svc == nil || !network.TakesAddresses(svc) {
		return list
	}
	for i, slice := range network.Slices(e) {
		slice.ObjectMeta = newSlice(svc, string(e.UID), strconv.Itoa(i)).ObjectMeta
		slice.OwnerReferences = controlledBy(e)
		list = append(list, &slice)
	}
	return list
}
