// Package validation rejects the objects that kube-apiserver rejects, with its field paths and messages. It expects
// objects with defaults. It does not check whether muster supports a setting, and it skips the details of settings
// that muster never supports, such as cloud volumes. A few errors name a more exact field than kube-apiserver's.
package validation

import (
	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// Create validates a new object. It returns at most 100 errors.
func Create(obj metav1.Object, namespaced bool) field.ErrorList {
	var r report
	object(&r, obj, namespaced)
	return r.errs
}

// Update validates an object and its differences from old, which has the same type. It returns at most 100 errors.
func Update(obj, old metav1.Object, namespaced bool) field.ErrorList {
	var r report
	object(&r, obj, namespaced)
	meta := field.NewPath("metadata")
	immutable(&r, meta.Child("name"), obj.GetName(), old.GetName())
	immutable(&r, meta.Child("uid"), obj.GetUID(), old.GetUID())
	immutable(&r, meta.Child("deletionTimestamp"), obj.GetDeletionTimestamp(), old.GetDeletionTimestamp())
	if old.GetDeletionTimestamp() != nil {
		r.add(apivalidation.ValidateNoNewFinalizers(obj.GetFinalizers(), old.GetFinalizers(), meta.Child("finalizers"))...)
	}
	changes(&r, obj, old)
	return r.errs
}

func object(r *report, obj metav1.Object, namespaced bool) {
	r.add(apivalidation.ValidateObjectMetaAccessor(obj, namespaced, nameFormat(obj), field.NewPath("metadata"))...)
	volatile(r, obj)
	roleOrBinding(r, obj, namespaced)
	spec := field.NewPath("spec")
	switch o := obj.(type) {
	case *corev1.Pod:
		pod(r, spec, &o.Spec)
	case *corev1.Service:
		service(r, spec, &o.Spec)
	case *corev1.Endpoints:
		endpoints(r, o)
	case *discoveryv1.EndpointSlice:
		endpointSlice(r, o)
	case *corev1.ConfigMap:
		configMap(r, o)
	case *corev1.Secret:
		secret(r, o)
	case *corev1.PersistentVolumeClaim:
		claim(r, spec, &o.Spec)
	case *corev1.PersistentVolume:
		persistentVolume(r, spec, &o.Spec)
	case *storagev1.StorageClass:
		storageClass(r, o)
	case *appsv1.Deployment:
		deployment(r, spec, &o.Spec)
	case *appsv1.StatefulSet:
		statefulSet(r, spec, &o.Spec)
	case *appsv1.DaemonSet:
		daemonSet(r, spec, &o.Spec)
	case *batchv1.Job:
		job(r, spec, o)
	case *batchv1.CronJob:
		cronJob(r, spec, o)
	case *autoscalingv2.HorizontalPodAutoscaler:
		autoscaler(r, spec, &o.Spec)
	case *policyv1.PodDisruptionBudget:
		disruptionBudget(r, spec, &o.Spec)
	case *networkingv1.NetworkPolicy:
		networkPolicy(r, spec, &o.Spec)
	case *networkingv1.Ingress:
		ingress(r, spec, &o.Spec)
	case *networkingv1.IngressClass:
		ingressClass(r, spec, &o.Spec)
	}
}

func roleOrBinding(r *report, obj metav1.Object, namespaced bool) {
	switch o := obj.(type) {
	case *rbacv1.Role:
		rules(r, o.Rules, namespaced)
	case *rbacv1.ClusterRole:
		rules(r, o.Rules, namespaced)
	case *rbacv1.RoleBinding:
		binding(r, o.RoleRef, o.Subjects, namespaced)
	case *rbacv1.ClusterRoleBinding:
		binding(r, o.RoleRef, o.Subjects, namespaced)
	}
}

func nameFormat(obj metav1.Object) apivalidation.ValidateNameFunc {
	switch obj.(type) {
	case *corev1.Namespace, *appsv1.StatefulSet:
		return apivalidation.NameIsDNSLabel
	case *corev1.Service:
		return apivalidation.NameIsDNS1035Label
	case *rbacv1.Role, *rbacv1.ClusterRole, *rbacv1.RoleBinding, *rbacv1.ClusterRoleBinding, *corev1.Event:
		return func(name string, _ bool) []string { return content.IsPathSegmentName(name) }
	}
	return apivalidation.NameIsDNSSubdomain
}
