package view

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/binding"
	"github.com/muster/muster/gateway/kube/internal/translate/network"
)

const (
	// listedItems is the number of hosts, ports or addresses that a cell shows.
	listedItems = 3
	unset       = "<unset>"
)

// displayName returns the Name cell. It marks the default classes.
func displayName(obj kinds.Object) string {
	switch obj := obj.(type) {
	case *networkingv1.IngressClass:
		if network.IsDefault(obj) {
			return obj.GetName() + " (default)"
		}
	case *storagev1.StorageClass:
		if binding.IsDefault(obj) {
			return obj.GetName() + " (default)"
		}
	}
	return obj.GetName()
}

func networkCells(obj kinds.Object, age elapsed) cells {
	switch o := obj.(type) {
	case *corev1.Service:
		return serviceCells(o, age)
	case *corev1.Endpoints:
		var addresses []string
		for _, subset := range o.Subsets {
			for _, a := range subset.Addresses {
				if len(subset.Ports) == 0 {
					addresses = append(addresses, a.IP)
				}
				for _, p := range subset.Ports {
					addresses = append(addresses, net.JoinHostPort(a.IP, strconv.Itoa(int(p.Port))))
				}
			}
		}
		return cells{joinAtMost(addresses, none), age}
	case *discoveryv1.EndpointSlice:
		var ports, addresses []string
		for _, p := range o.Ports {
			ports = append(ports, strconv.Itoa(int(ptr.Deref(p.Port, 0))))
		}
		for _, e := range o.Endpoints {
			addresses = append(addresses, e.Addresses...)
		}
		return cells{string(o.AddressType), joinAtMost(ports, unset), joinAtMost(addresses, unset), age}
	case *networkingv1.NetworkPolicy:
		return cells{metav1.FormatLabelSelector(&o.Spec.PodSelector), age}
	case *networkingv1.Ingress:
		return ingressCells(o, age)
	case *networkingv1.IngressClass:
		parameters := none
		if p := o.Spec.Parameters; p != nil {
			parameters = strings.TrimSuffix(p.Kind+"."+ptr.Deref(p.APIGroup, ""), ".") + "/" + p.Name
		}
		return cells{o.Spec.Controller, parameters, age}
	}
	return nil
}

func serviceCells(s *corev1.Service, age elapsed) cells {
	var ports, external []string
	for _, p := range s.Spec.Ports {
		if p.NodePort > 0 {
			ports = append(ports, fmt.Sprintf("%d:%d/%s", p.Port, p.NodePort, p.Protocol))
		} else {
			ports = append(ports, fmt.Sprintf("%d/%s", p.Port, p.Protocol))
		}
	}
	for _, ingress := range s.Status.LoadBalancer.Ingress {
		external = append(external, ingress.IP)
	}
	externalIP := cmp.Or(strings.Join(append(external, s.Spec.ExternalIPs...), ","), s.Spec.ExternalName, none)
	if s.Spec.Type == corev1.ServiceTypeLoadBalancer && externalIP == none {
		externalIP = "<pending>"
	}
	return cells{string(s.Spec.Type), cmp.Or(s.Spec.ClusterIP, none), externalIP, cmp.Or(strings.Join(ports, ","), none), age, labels.FormatLabels(s.Spec.Selector)}
}

func ingressCells(i *networkingv1.Ingress, age elapsed) cells {
	var hosts, addresses []string
	for _, rule := range i.Spec.Rules {
		if rule.Host != "" {
			hosts = append(hosts, rule.Host)
		}
	}
	for _, ingress := range i.Status.LoadBalancer.Ingress {
		addresses = append(addresses, ingress.IP)
	}
	ports := "80"
	if len(i.Spec.TLS) > 0 {
		ports = "80, 443"
	}
	return cells{ptr.Deref(i.Spec.IngressClassName, none), joinAtMost(hosts, "*"), strings.Join(addresses, ","), ports, age}
}

func storageCells(obj kinds.Object, age elapsed) cells {
	switch o := obj.(type) {
	case *corev1.ConfigMap:
		return cells{int64(len(o.Data) + len(o.BinaryData)), age}
	case *corev1.Secret:
		return cells{string(o.Type), int64(len(o.Data)), age}
	case *corev1.PersistentVolumeClaim:
		capacity := ""
		if o.Status.Phase == corev1.ClaimBound {
			capacity = o.Status.Capacity.Storage().String()
		}
		return cells{
			storagePhase(o, string(o.Status.Phase)), o.Spec.VolumeName, capacity, shortModes(o.Status.AccessModes), ptr.Deref(o.Spec.StorageClassName, className),
			ptr.Deref(o.Spec.VolumeAttributesClassName, unset), age, string(ptr.Deref(o.Spec.VolumeMode, unset)),
		}
	case *corev1.PersistentVolume:
		claim := ""
		if ref := o.Spec.ClaimRef; ref != nil {
			claim = ref.Namespace + "/" + ref.Name
		}
		return cells{
			o.Spec.Capacity.Storage().String(), shortModes(o.Spec.AccessModes), string(o.Spec.PersistentVolumeReclaimPolicy), storagePhase(o, string(o.Status.Phase)),
			claim, o.Spec.StorageClassName, ptr.Deref(o.Spec.VolumeAttributesClassName, unset), o.Status.Reason, age, string(ptr.Deref(o.Spec.VolumeMode, unset)),
		}
	case *storagev1.StorageClass:
		return cells{o.Provisioner, string(ptr.Deref(o.ReclaimPolicy, "")), string(ptr.Deref(o.VolumeBindingMode, "")), ptr.Deref(o.AllowVolumeExpansion, false), age}
	}
	return nil
}

func shortModes(list []corev1.PersistentVolumeAccessMode) string {
	short := map[corev1.PersistentVolumeAccessMode]string{
		corev1.ReadWriteOnce: "RWO", corev1.ReadOnlyMany: "ROX", corev1.ReadWriteMany: "RWX", corev1.ReadWriteOncePod: "RWOP",
	}
	var modes []string
	for _, mode := range []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce, corev1.ReadOnlyMany, corev1.ReadWriteMany, corev1.ReadWriteOncePod} {
		if slices.Contains(list, mode) {
			modes = append(modes, short[mode])
		}
	}
	return strings.Join(modes, ",")
}

func storagePhase(obj kinds.Object, phase string) string {
	if obj.GetDeletionTimestamp() != nil {
		return "Terminating"
	}
	return phase
}

func clusterCells(obj kinds.Object, age elapsed) cells {
	switch o := obj.(type) {
	case *corev1.Namespace:
		return cells{string(o.Status.Phase), age}
	case *corev1.Node:
		return nodeCells(o, age)
	case *corev1.ServiceAccount:
		return cells{age}
	case *coordinationv1.Lease:
		return cells{*cmp.Or(o.Spec.HolderIdentity, new("")), age}
	case *rbacv1.RoleBinding:
		return bindingCells(o.RoleRef, o.Subjects, age)
	case *rbacv1.ClusterRoleBinding:
		return bindingCells(o.RoleRef, o.Subjects, age)
	}
	return nil
}

func nodeCells(n *corev1.Node, age elapsed) cells {
	status := "NotReady"
	if slices.ContainsFunc(n.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
	}) {
		status = "Ready"
	}
	if n.Spec.Unschedulable {
		status += ",SchedulingDisabled"
	}
	var roles []string
	for _, label := range slices.Sorted(maps.Keys(n.Labels)) {
		if role, ok := strings.CutPrefix(label, "node-role.kubernetes.io/"); ok {
			roles = append(roles, role)
		}
	}
	internal, info := none, n.Status.NodeInfo
	for _, a := range n.Status.Addresses {
		if a.Type == corev1.NodeInternalIP {
			internal = cmp.Or(a.Address, none)
		}
	}
	return cells{
		status, cmp.Or(strings.Join(roles, ","), none), age, info.KubeletVersion, internal, none, cmp.Or(info.OSImage, "<unknown>"),
		info.KernelVersion, info.ContainerRuntimeVersion,
	}
}

func bindingCells(role rbacv1.RoleRef, subjects []rbacv1.Subject, age elapsed) cells {
	byKind := make(map[string][]string)
	for _, s := range subjects {
		if s.Kind == rbacv1.ServiceAccountKind {
			s.Name = s.Namespace + "/" + s.Name
		}
		byKind[s.Kind] = append(byKind[s.Kind], s.Name)
	}
	row := cells{role.Kind + "/" + role.Name, age}
	for _, kind := range []string{rbacv1.UserKind, rbacv1.GroupKind, rbacv1.ServiceAccountKind} {
		row = append(row, strings.Join(byKind[kind], ", "))
	}
	return row
}

func eventCells(e *corev1.Event) cells {
	source := strings.TrimSuffix(cmp.Or(e.Source.Component, e.ReportingController)+", "+cmp.Or(e.Source.Host, e.ReportingInstance), ", ")
	first := cmp.Or(e.FirstTimestamp, metav1.Time(e.EventTime))
	last, count := cmp.Or(e.LastTimestamp, first), max(e.Count, 1)
	if e.Series != nil {
		last, count = metav1.Time(e.Series.LastObservedTime), e.Series.Count
	}
	return cells{
		since(last), e.Type, e.Reason, strings.ToLower(e.InvolvedObject.Kind) + "/" + e.InvolvedObject.Name,
		e.InvolvedObject.FieldPath, source, e.Message, since(first), int64(count), e.Name,
	}
}
