package validation

import (
	"cmp"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// volatile validates Leases and Events.
func volatile(r *report, obj metav1.Object) {
	switch o := obj.(type) {
	case *coordinationv1.Lease:
		if seconds := o.Spec.LeaseDurationSeconds; seconds != nil {
			invalidIf(r, *seconds <= 0, field.NewPath("spec", "leaseDurationSeconds"), *seconds, "must be greater than 0")
		}
		nonNegative(r, field.NewPath("spec", "leaseTransitions"), o.Spec.LeaseTransitions)
	case *corev1.Event:
		if o.EventTime.IsZero() {
			namespace := o.InvolvedObject.Namespace
			invalidIf(r, cmp.Or(namespace, metav1.NamespaceDefault) != o.Namespace, field.NewPath("involvedObject", "namespace"), namespace, "does not match event.namespace")
			return
		}
		r.require(o.ReportingController != "", field.NewPath("reportingComponent"), "")
		r.require(o.ReportingInstance != "", field.NewPath("reportingInstance"), "")
		r.require(o.Action != "", field.NewPath("action"), "")
		r.require(o.Reason != "", field.NewPath("reason"), "")
	}
}
