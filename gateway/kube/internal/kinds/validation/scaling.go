package validation

import (
	"fmt"
	"slices"
	"strings"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

const maxStabilizationSeconds, maxPolicySeconds = 3600, 1800

func disruptionBudget(r *report, path *field.Path, spec *policyv1.PodDisruptionBudgetSpec) {
	invalidIf(r, spec.MinAvailable != nil && spec.MaxUnavailable != nil, path, spec, "minAvailable and maxUnavailable cannot be both set")
	share(r, path.Child("minAvailable"), spec.MinAvailable)
	share(r, path.Child("maxUnavailable"), spec.MaxUnavailable)
	r.labelSelector(spec.Selector, path.Child("selector"))
	optionalOneOf(r, path.Child("unhealthyPodEvictionPolicy"), spec.UnhealthyPodEvictionPolicy, policyv1.AlwaysAllow, policyv1.IfHealthyBudget)
}

func autoscaler(r *report, path *field.Path, spec *autoscalingv2.HorizontalPodAutoscalerSpec) {
	invalidIf(r, *spec.MinReplicas < 1, path.Child("minReplicas"), *spec.MinReplicas, "must be greater than or equal to 1")
	invalidIf(r, spec.MaxReplicas < 1, path.Child("maxReplicas"), spec.MaxReplicas, "must be greater than 0")
	invalidIf(r, spec.MaxReplicas < *spec.MinReplicas, path.Child("maxReplicas"), spec.MaxReplicas, "must be greater than or equal to `minReplicas`")
	required(r, path.Child("scaleTargetRef", "kind"), spec.ScaleTargetRef.Kind, content.IsPathSegmentName)
	required(r, path.Child("scaleTargetRef", "name"), spec.ScaleTargetRef.Name, content.IsPathSegmentName)
	for i := range spec.Metrics {
		metric(r, path.Child("metrics").Index(i), &spec.Metrics[i])
	}
	if spec.Behavior != nil {
		scalingRules(r, path.Child("behavior", "scaleUp"), spec.Behavior.ScaleUp)
		scalingRules(r, path.Child("behavior", "scaleDown"), spec.Behavior.ScaleDown)
	}
}

func metric(r *report, path *field.Path, m *autoscalingv2.MetricSpec) {
	if !r.require(m.Type != "", path.Child("type"), "must specify a metric source type") {
		return
	}
	oneOf(r, path.Child("type"), m.Type, "ContainerResource", "External", "Object", "Pods", "Resource")
	source, set := strings.ToLower(string(m.Type[:1]))+string(m.Type[1:]), members(m)
	r.require(slices.Contains(set, source), path.Child(source), "must populate information for the given metric source")
	for _, name := range set {
		r.forbidIf(name != source && len(set) > 1, path.Child(name), "must populate the given metric source only")
	}
	if m.Resource != nil {
		r.require(m.Resource.Name != "", path.Child("resource", "name"), "must specify a resource name")
		resourceTarget(r, path.Child("resource", "target"), m.Resource.Target)
	}
	if m.ContainerResource != nil {
		r.require(m.ContainerResource.Name != "", path.Child("containerResource", "name"), "must specify a resource name")
		r.require(m.ContainerResource.Container != "", path.Child("containerResource", "container"), "must specify a container")
		resourceTarget(r, path.Child("containerResource", "target"), m.ContainerResource.Target)
	}
}

func resourceTarget(r *report, path *field.Path, target autoscalingv2.MetricTarget) {
	oneOf(r, path.Child("type"), target.Type, autoscalingv2.UtilizationMetricType, autoscalingv2.ValueMetricType, autoscalingv2.AverageValueMetricType)
	value, percent := target.AverageValue, target.AverageUtilization
	invalidIf(r, value != nil && value.Sign() <= 0, path.Child("averageValue"), value, "must be positive")
	invalidIf(r, percent != nil && *percent < 1, path.Child("averageUtilization"), percent, "must be greater than 0")
	r.require(value != nil || percent != nil, path.Child("averageUtilization"), "must set either a target raw value or a target utilization")
	r.forbidIf(value != nil && percent != nil, path.Child("averageValue"), "may not set both a target raw value and a target utilization")
}

func scalingRules(r *report, path *field.Path, scaling *autoscalingv2.HPAScalingRules) {
	if window := scaling.StabilizationWindowSeconds; window != nil {
		nonNegative(r, path.Child("stabilizationWindowSeconds"), window)
		invalidIf(r, *window > maxStabilizationSeconds, path.Child("stabilizationWindowSeconds"), *window,
			fmt.Sprint("must be less than or equal to ", maxStabilizationSeconds))
	}
	optionalOneOf(r, path.Child("selectPolicy"), scaling.SelectPolicy, "Disabled", "Max", "Min")
	r.require(len(scaling.Policies) > 0, path.Child("policies"), "must specify at least one Policy")
	for i, policy := range scaling.Policies {
		at := path.Child("policies").Index(i)
		oneOf(r, at.Child("type"), policy.Type, autoscalingv2.PercentScalingPolicy, autoscalingv2.PodsScalingPolicy)
		invalidIf(r, policy.Value <= 0, at.Child("value"), policy.Value, "must be greater than zero")
		invalidIf(r, policy.PeriodSeconds <= 0, at.Child("periodSeconds"), policy.PeriodSeconds, "must be greater than zero")
		invalidIf(r, policy.PeriodSeconds > maxPolicySeconds, at.Child("periodSeconds"), policy.PeriodSeconds,
			fmt.Sprint("must be less than or equal to ", maxPolicySeconds))
	}
}
