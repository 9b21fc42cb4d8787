package kinds

import (
	"encoding/json"
	"slices"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds/defaults"
)

// newerFieldsAnnotation carries the fields that autoscaling/v1 cannot express, so that they survive a write through the
// v1 API.
const newerFieldsAnnotation = "muster.kube.autoscaling-v2"

type newerFields struct {
	Metrics  []autoscalingv2.MetricSpec                     `json:"metrics,omitempty"`
	Behavior *autoscalingv2.HorizontalPodAutoscalerBehavior `json:"behavior,omitempty"`
}

// Convert returns obj as an object of r, which must be a version of obj's resource. If obj already has that version,
// the result is obj itself. Otherwise obj is not modified.
func Convert(obj Object, r Resource) Object {
	if Of(obj).typ == r.typ {
		return obj
	}
	switch o := Copy(obj).(type) {
	case *autoscalingv1.HorizontalPodAutoscaler:
		obj = autoscalerToV2(o)
	case *autoscalingv2.HorizontalPodAutoscaler:
		obj = autoscalerToV1(o)
	case *eventsv1.Event:
		obj = eventToCore(o)
	case *corev1.Event:
		obj = eventFromCore(o)
	}
	obj.GetObjectKind().SetGroupVersionKind(r.GroupVersionKind)
	return obj
}

func autoscalerToV2(in *autoscalingv1.HorizontalPodAutoscaler) *autoscalingv2.HorizontalPodAutoscaler {
	var newer newerFields
	if json.Unmarshal([]byte(in.Annotations[newerFieldsAnnotation]), &newer) == nil {
		delete(in.Annotations, newerFieldsAnnotation)
	}
	if percent := in.Spec.TargetCPUUtilizationPercentage; percent != nil {
		newer.Metrics = append(newer.Metrics, defaults.CPUMetric(*percent))
	}
	out := &autoscalingv2.HorizontalPodAutoscaler{
		ObjectMeta: in.ObjectMeta,
		Spec: autoscalingv2.HorizontalPodAutoscalerSpec{
			ScaleTargetRef: autoscalingv2.CrossVersionObjectReference(in.Spec.ScaleTargetRef),
			MinReplicas:    in.Spec.MinReplicas,
			MaxReplicas:    in.Spec.MaxReplicas,
			Metrics:        newer.Metrics,
			Behavior:       newer.Behavior,
		},
	}
	// Do not add defaults to an empty object. It is the baseline against which the fields of a new object are compared.
	if in.Spec.MinReplicas != nil {
		Default(out)
	}
	return out
}

func autoscalerToV1(in *autoscalingv2.HorizontalPodAutoscaler) *autoscalingv1.HorizontalPodAutoscaler {
	out := &autoscalingv1.HorizontalPodAutoscaler{
		ObjectMeta: in.ObjectMeta,
		Spec: autoscalingv1.HorizontalPodAutoscalerSpec{
			ScaleTargetRef: autoscalingv1.CrossVersionObjectReference(in.Spec.ScaleTargetRef),
			MinReplicas:    in.Spec.MinReplicas,
			MaxReplicas:    in.Spec.MaxReplicas,
		},
		Status: autoscalingv1.HorizontalPodAutoscalerStatus{
			ObservedGeneration: in.Status.ObservedGeneration,
			LastScaleTime:      in.Status.LastScaleTime,
			CurrentReplicas:    in.Status.CurrentReplicas,
			DesiredReplicas:    in.Status.DesiredReplicas,
		},
	}
	newer := newerFields{Metrics: in.Spec.Metrics, Behavior: in.Spec.Behavior}
	if i := slices.IndexFunc(newer.Metrics, isCPUUtilization); i >= 0 {
		out.Spec.TargetCPUUtilizationPercentage = newer.Metrics[i].Resource.Target.AverageUtilization
		newer.Metrics = slices.Delete(newer.Metrics, i, i+1)
	}
	if text, err := json.Marshal(newer); err == nil && string(text) != "{}" {
		metav1.SetMetaDataAnnotation(&out.ObjectMeta, newerFieldsAnnotation, string(text))
	}
	for _, metric := range in.Status.CurrentMetrics {
		if metric.Resource != nil && metric.Resource.Name == corev1.ResourceCPU {
			out.Status.CurrentCPUUtilizationPercentage = metric.Resource.Current.AverageUtilization
		}
	}
	return out
}

func isCPUUtilization(metric autoscalingv2.MetricSpec) bool {
	return metric.Resource != nil && metric.Resource.Name == corev1.ResourceCPU && metric.Resource.Target.AverageUtilization != nil
}
