// Package defaults sets the default values that kube-apiserver sets when it decodes an object. It omits the values that
// admission plugins add, such as the service account's token volume and the default tolerations.
package defaults

import (
	appsv1 "k8s.io/api/apps/v1"
	autoscalingv1 "k8s.io/api/autoscaling/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// Set sets the defaults of obj, and merges a Secret's stringData into its data. It is idempotent.
func Set(obj runtime.Object) {
	switch o := obj.(type) {
	case *corev1.Namespace:
		if o.Name != "" {
			metav1.SetMetaDataLabel(&o.ObjectMeta, corev1.LabelMetadataName, o.Name)
		}
	case *corev1.Pod:
		pod(&o.Spec)
	case *corev1.Service:
		service(&o.Spec)
	case *corev1.Endpoints:
		for _, subset := range o.Subsets {
			endpointPorts(subset.Ports)
		}
	case *discoveryv1.EndpointSlice:
		slicePorts(o.Ports)
	case *corev1.Secret:
		secret(o)
	case *corev1.PersistentVolumeClaim:
		claim(&o.Spec)
	case *corev1.PersistentVolume:
		persistentVolume(&o.Spec)
	case *storagev1.StorageClass:
		pointer(&o.ReclaimPolicy, corev1.PersistentVolumeReclaimDelete)
		pointer(&o.VolumeBindingMode, storagev1.VolumeBindingImmediate)
	case *appsv1.Deployment:
		deployment(&o.Spec)
	case *appsv1.StatefulSet:
		statefulSet(&o.Spec)
	case *appsv1.DaemonSet:
		daemonSet(&o.Spec)
	case *batchv1.Job:
		job(o)
	case *batchv1.CronJob:
		cronJob(&o.Spec)
	case *autoscalingv1.HorizontalPodAutoscaler:
		pointer(&o.Spec.MinReplicas, 1)
	case *autoscalingv2.HorizontalPodAutoscaler:
		autoscaler(&o.Spec)
	case *networkingv1.NetworkPolicy:
		networkPolicy(&o.Spec)
	case *networkingv1.IngressClass:
		if o.Spec.Parameters != nil {
			pointer(&o.Spec.Parameters.Scope, networkingv1.IngressClassParametersReferenceScopeCluster)
		}
	case *rbacv1.RoleBinding:
		binding(&o.RoleRef, o.Subjects)
	case *rbacv1.ClusterRoleBinding:
		binding(&o.RoleRef, o.Subjects)
	}
}

// value sets a field that has its zero value.
func value[T comparable](field *T, v T) {
	var zero T
	if *field == zero {
		*field = v
	}
}

// pointer sets a nil field.
func pointer[T any](field **T, v T) {
	if *field == nil {
		*field = &v
	}
}

func secret(s *corev1.Secret) {
	value(&s.Type, corev1.SecretTypeOpaque)
	if s.Data == nil && len(s.StringData) > 0 {
		s.Data = map[string][]byte{}
	}
	for key, text := range s.StringData {
		s.Data[key] = []byte(text)
	}
	s.StringData = nil
}

func claim(spec *corev1.PersistentVolumeClaimSpec) {
	pointer(&spec.VolumeMode, corev1.PersistentVolumeFilesystem)
	roundUp(spec.Resources.Limits, spec.Resources.Requests)
}

func persistentVolume(spec *corev1.PersistentVolumeSpec) {
	value(&spec.PersistentVolumeReclaimPolicy, corev1.PersistentVolumeReclaimRetain)
	pointer(&spec.VolumeMode, corev1.PersistentVolumeFilesystem)
	roundUp(spec.Capacity)
	if spec.HostPath != nil {
		pointer(&spec.HostPath.Type, corev1.HostPathUnset)
	}
}

func binding(role *rbacv1.RoleRef, subjects []rbacv1.Subject) {
	value(&role.APIGroup, rbacv1.GroupName)
	for i := range subjects {
		if s := &subjects[i]; s.Kind == rbacv1.UserKind || s.Kind == rbacv1.GroupKind {
			value(&s.APIGroup, rbacv1.GroupName)
		}
	}
}
