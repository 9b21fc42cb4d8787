package kinds

import (
	"reflect"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv1 "k8s.io/api/autoscaling/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	eventsv1 "k8s.io/api/events/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// The values of Resource.Plural.
const (
	Namespaces               = "namespaces"
	Nodes                    = "nodes"
	Pods                     = "pods"
	Services                 = "services"
	Endpoints                = "endpoints"
	ConfigMaps               = "configmaps"
	Secrets                  = "secrets"
	PersistentVolumeClaims   = "persistentvolumeclaims"
	PersistentVolumes        = "persistentvolumes"
	ServiceAccounts          = "serviceaccounts"
	Events                   = "events"
	Leases                   = "leases"
	Deployments              = "deployments"
	StatefulSets             = "statefulsets"
	DaemonSets               = "daemonsets"
	ReplicaSets              = "replicasets"
	ControllerRevisions      = "controllerrevisions"
	HorizontalPodAutoscalers = "horizontalpodautoscalers"
	Jobs                     = "jobs"
	CronJobs                 = "cronjobs"
	NetworkPolicies          = "networkpolicies"
	Ingresses                = "ingresses"
	IngressClasses           = "ingressclasses"
	PodDisruptionBudgets     = "poddisruptionbudgets"
	Roles                    = "roles"
	RoleBindings             = "rolebindings"
	ClusterRoles             = "clusterroles"
	ClusterRoleBindings      = "clusterrolebindings"
	StorageClasses           = "storageclasses"
	EndpointSlices           = "endpointslices"
)

type traits int

const (
	clusterScoped traits = 1 << iota
	readOnly
	inAll // listed by "kubectl get all"
)

//nolint:gochecknoglobals // a constant table that every request searches
var table = []Resource{
	entry[corev1.Namespace](corev1.SchemeGroupVersion, Namespaces, "ns", clusterScoped, "status"),
	entry[corev1.Node](corev1.SchemeGroupVersion, Nodes, "no", clusterScoped|readOnly, "status"),
	entry[corev1.Pod](corev1.SchemeGroupVersion, Pods, "po", inAll, "status", "log", "exec", "attach", "portforward", "eviction"),
	entry[corev1.Service](corev1.SchemeGroupVersion, Services, "svc", inAll, "status"),
	entry[corev1.Endpoints](corev1.SchemeGroupVersion, Endpoints, "ep", 0),
	entry[corev1.ConfigMap](corev1.SchemeGroupVersion, ConfigMaps, "cm", 0),
	entry[corev1.Secret](corev1.SchemeGroupVersion, Secrets, "", 0),
	entry[corev1.PersistentVolumeClaim](corev1.SchemeGroupVersion, PersistentVolumeClaims, "pvc", 0, "status"),
	entry[corev1.PersistentVolume](corev1.SchemeGroupVersion, PersistentVolumes, "pv", clusterScoped, "status"),
	entry[corev1.ServiceAccount](corev1.SchemeGroupVersion, ServiceAccounts, "sa", 0),
	entry[corev1.Event](corev1.SchemeGroupVersion, Events, "ev", 0),
	entry[appsv1.Deployment](appsv1.SchemeGroupVersion, Deployments, "deploy", inAll, "status", "scale"),
	entry[appsv1.StatefulSet](appsv1.SchemeGroupVersion, StatefulSets, "sts", inAll, "status", "scale"),
	entry[appsv1.DaemonSet](appsv1.SchemeGroupVersion, DaemonSets, "ds", inAll, "status"),
	entry[appsv1.ReplicaSet](appsv1.SchemeGroupVersion, ReplicaSets, "rs", readOnly|inAll, "status"),
	entry[appsv1.ControllerRevision](appsv1.SchemeGroupVersion, ControllerRevisions, "", readOnly),
	entry[autoscalingv2.HorizontalPodAutoscaler](autoscalingv2.SchemeGroupVersion, HorizontalPodAutoscalers, "hpa", inAll, "status"),
	entry[autoscalingv1.HorizontalPodAutoscaler](autoscalingv1.SchemeGroupVersion, HorizontalPodAutoscalers, "hpa", inAll, "status"),
	entry[batchv1.Job](batchv1.SchemeGroupVersion, Jobs, "", inAll, "status"),
	entry[batchv1.CronJob](batchv1.SchemeGroupVersion, CronJobs, "cj", inAll, "status"),
	entry[networkingv1.NetworkPolicy](networkingv1.SchemeGroupVersion, NetworkPolicies, "netpol", 0),
	entry[networkingv1.Ingress](networkingv1.SchemeGroupVersion, Ingresses, "ing", 0, "status"),
	entry[networkingv1.IngressClass](networkingv1.SchemeGroupVersion, IngressClasses, "", clusterScoped),
	entry[policyv1.PodDisruptionBudget](policyv1.SchemeGroupVersion, PodDisruptionBudgets, "pdb", 0, "status"),
	entry[rbacv1.Role](rbacv1.SchemeGroupVersion, Roles, "", 0),
	entry[rbacv1.RoleBinding](rbacv1.SchemeGroupVersion, RoleBindings, "", 0),
	entry[rbacv1.ClusterRole](rbacv1.SchemeGroupVersion, ClusterRoles, "", clusterScoped),
	entry[rbacv1.ClusterRoleBinding](rbacv1.SchemeGroupVersion, ClusterRoleBindings, "", clusterScoped),
	entry[coordinationv1.Lease](coordinationv1.SchemeGroupVersion, Leases, "", 0),
	entry[eventsv1.Event](eventsv1.SchemeGroupVersion, Events, "ev", 0),
	entry[storagev1.StorageClass](storagev1.SchemeGroupVersion, StorageClasses, "sc", clusterScoped),
	entry[discoveryv1.EndpointSlice](discoveryv1.SchemeGroupVersion, EndpointSlices, "", 0),
}

func entry[T any](version schema.GroupVersion, plural, shortName string, t traits, subresources ...string) Resource {
	typ := reflect.TypeFor[T]()
	r := Resource{
		GroupVersionKind: version.WithKind(typ.Name()),
		Plural:           plural,
		Namespaced:       t&clusterScoped == 0,
		ReadOnly:         t&readOnly != 0,
		Subresources:     subresources,
		typ:              typ,
	}
	if shortName != "" {
		r.ShortNames = []string{shortName}
	}
	if t&inAll != 0 {
		r.Categories = []string{"all"}
	}
	return r
}
