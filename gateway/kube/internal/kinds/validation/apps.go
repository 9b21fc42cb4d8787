package validation

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

func podTemplate(r *report, path *field.Path, template *corev1.PodTemplateSpec) {
	r.add(metavalidation.ValidateLabels(template.Labels, path.Child("labels"))...)
	r.add(apivalidation.ValidateAnnotations(template.Annotations, path.Child("annotations"))...)
	podSpec(r, path.Child("spec"), &template.Spec)
}

// selects checks that a workload's selector matches the labels of its template.
func selects(r *report, spec *field.Path, selector *metav1.LabelSelector, template *corev1.PodTemplateSpec) {
	r.require(selector != nil, spec.Child("selector"), "")
	r.labelSelector(selector, spec.Child("selector"))
	if parsed, err := metav1.LabelSelectorAsSelector(selector); err == nil {
		invalidIf(r, !parsed.Matches(labels.Set(template.Labels)), spec.Child("template", "metadata", "labels"), template.Labels,
			"`selector` does not match template `labels`")
	}
}

// longRunning checks the selector and template of a workload whose pods never complete.
func longRunning(r *report, spec *field.Path, kind string, selector *metav1.LabelSelector, template *corev1.PodTemplateSpec) {
	invalidIf(r, selector != nil && len(selector.MatchLabels)+len(selector.MatchExpressions) == 0, spec.Child("selector"), selector,
		"empty selector is invalid for "+kind)
	selects(r, spec, selector, template)
	podTemplate(r, spec.Child("template"), template)
	path := spec.Child("template", "spec")
	oneOf(r, path.Child("restartPolicy"), template.Spec.RestartPolicy, corev1.RestartPolicyAlways)
	r.forbidIf(template.Spec.ActiveDeadlineSeconds != nil, path.Child("activeDeadlineSeconds"), "activeDeadlineSeconds in a "+kind+" is not supported")
}

func deployment(r *report, path *field.Path, spec *appsv1.DeploymentSpec) {
	nonNegative(r, path.Child("replicas"), spec.Replicas)
	longRunning(r, path, "deployment", spec.Selector, &spec.Template)
	oneOf(r, path.Child("strategy", "type"), spec.Strategy.Type, appsv1.RecreateDeploymentStrategyType, appsv1.RollingUpdateDeploymentStrategyType)
	if rolling, at := spec.Strategy.RollingUpdate, path.Child("strategy", "rollingUpdate"); rolling != nil {
		r.forbidIf(spec.Strategy.Type == appsv1.RecreateDeploymentStrategyType, at, "may not be specified when strategy `type` is 'Recreate'")
		unavailable := share(r, at.Child("maxUnavailable"), rolling.MaxUnavailable)
		surge := countOrPercent(r, at.Child("maxSurge"), rolling.MaxSurge)
		invalidIf(r, unavailable == 0 && surge == 0 && spec.Strategy.Type == appsv1.RollingUpdateDeploymentStrategyType,
			at.Child("maxUnavailable"), rolling.MaxUnavailable, "may not be 0 when `maxSurge` is 0")
	}
	nonNegative(r, path.Child("minReadySeconds"), &spec.MinReadySeconds)
	nonNegative(r, path.Child("revisionHistoryLimit"), spec.RevisionHistoryLimit)
	invalidIf(r, *spec.ProgressDeadlineSeconds <= spec.MinReadySeconds, path.Child("progressDeadlineSeconds"), *spec.ProgressDeadlineSeconds,
		"must be greater than minReadySeconds")
}

func daemonSet(r *report, path *field.Path, spec *appsv1.DaemonSetSpec) {
	longRunning(r, path, "daemonset", spec.Selector, &spec.Template)
	nonNegative(r, path.Child("minReadySeconds"), &spec.MinReadySeconds)
	nonNegative(r, path.Child("revisionHistoryLimit"), spec.RevisionHistoryLimit)
	strategy := spec.UpdateStrategy
	oneOf(r, path.Child("updateStrategy", "type"), strategy.Type, appsv1.RollingUpdateDaemonSetStrategyType, appsv1.OnDeleteDaemonSetStrategyType)
	if strategy.Type != appsv1.RollingUpdateDaemonSetStrategyType {
		return
	}
	at := path.Child("updateStrategy", "rollingUpdate")
	unavailable := share(r, at.Child("maxUnavailable"), strategy.RollingUpdate.MaxUnavailable)
	surge := share(r, at.Child("maxSurge"), strategy.RollingUpdate.MaxSurge)
	invalidIf(r, unavailable != 0 && surge != 0, at.Child("maxSurge"), strategy.RollingUpdate.MaxSurge, "may not be set when maxUnavailable is non-zero")
	r.require(unavailable != 0 || surge != 0, at.Child("maxUnavailable"), "cannot be 0 when maxSurge is 0")
}

func statefulSet(r *report, path *field.Path, spec *appsv1.StatefulSetSpec) {
	oneOf(r, path.Child("podManagementPolicy"), spec.PodManagementPolicy, appsv1.OrderedReadyPodManagement, appsv1.ParallelPodManagement)
	strategy := spec.UpdateStrategy
	oneOf(r, path.Child("updateStrategy", "type"), strategy.Type, appsv1.RollingUpdateStatefulSetStrategyType, appsv1.OnDeleteStatefulSetStrategyType)
	if rolling, at := strategy.RollingUpdate, path.Child("updateStrategy", "rollingUpdate"); rolling != nil {
		invalidIf(r, strategy.Type != appsv1.RollingUpdateStatefulSetStrategyType, at, rolling, "only allowed for updateStrategy 'RollingUpdate'")
		nonNegative(r, at.Child("partition"), rolling.Partition)
		unavailable := share(r, at.Child("maxUnavailable"), rolling.MaxUnavailable)
		invalidIf(r, rolling.MaxUnavailable != nil && unavailable == 0, at.Child("maxUnavailable"), rolling.MaxUnavailable, "cannot be 0")
	}
	retention, at := spec.PersistentVolumeClaimRetentionPolicy, path.Child("persistentVolumeClaimRetentionPolicy")
	oneOf(r, at.Child("whenDeleted"), retention.WhenDeleted, "Retain", "Delete")
	oneOf(r, at.Child("whenScaled"), retention.WhenScaled, "Retain", "Delete")
	optional(r, path.Child("serviceName"), spec.ServiceName, dnsLabel)
	nonNegative(r, path.Child("replicas"), spec.Replicas)
	nonNegative(r, path.Child("minReadySeconds"), &spec.MinReadySeconds)
	nonNegative(r, path.Child("revisionHistoryLimit"), spec.RevisionHistoryLimit)
	if spec.Ordinals != nil {
		nonNegative(r, path.Child("ordinals", "start"), &spec.Ordinals.Start)
	}
	// Each claim template adds a volume, or replaces the volume of the same name.
	template := spec.Template
	template.Spec.Volumes = slices.Clone(template.Spec.Volumes)
	for i := range spec.VolumeClaimTemplates {
		c, at := &spec.VolumeClaimTemplates[i], path.Child("volumeClaimTemplates").Index(i)
		required(r, at.Child("metadata", "name"), c.Name, dnsLabel)
		claim(r, at.Child("spec"), &c.Spec)
		if len(dnsLabel(c.Name)) == 0 && !slices.ContainsFunc(spec.Template.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == c.Name }) {
			source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: c.Name}}
			template.Spec.Volumes = append(template.Spec.Volumes, corev1.Volume{Name: c.Name, VolumeSource: source})
		}
	}
	longRunning(r, path, "statefulset", spec.Selector, &template)
}
