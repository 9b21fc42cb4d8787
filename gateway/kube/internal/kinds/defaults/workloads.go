package defaults

import (
	"math"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

func deployment(spec *appsv1.DeploymentSpec) {
	pointer(&spec.Replicas, 1)
	pointer(&spec.RevisionHistoryLimit, 10)
	pointer(&spec.ProgressDeadlineSeconds, 600)
	strategy := &spec.Strategy
	value(&strategy.Type, appsv1.RollingUpdateDeploymentStrategyType)
	if strategy.Type == appsv1.RollingUpdateDeploymentStrategyType {
		pointer(&strategy.RollingUpdate, appsv1.RollingUpdateDeployment{})
		pointer(&strategy.RollingUpdate.MaxUnavailable, intstr.FromString("25%"))
		pointer(&strategy.RollingUpdate.MaxSurge, intstr.FromString("25%"))
	}
	podSpec(&spec.Template.Spec)
}

func daemonSet(spec *appsv1.DaemonSetSpec) {
	pointer(&spec.RevisionHistoryLimit, 10)
	strategy := &spec.UpdateStrategy
	value(&strategy.Type, appsv1.RollingUpdateDaemonSetStrategyType)
	if strategy.Type == appsv1.RollingUpdateDaemonSetStrategyType {
		pointer(&strategy.RollingUpdate, appsv1.RollingUpdateDaemonSet{})
		pointer(&strategy.RollingUpdate.MaxUnavailable, intstr.FromInt32(1))
		pointer(&strategy.RollingUpdate.MaxSurge, intstr.FromInt32(0))
	}
	podSpec(&spec.Template.Spec)
}

func statefulSet(spec *appsv1.StatefulSetSpec) {
	pointer(&spec.Replicas, 1)
	pointer(&spec.RevisionHistoryLimit, 10)
	value(&spec.PodManagementPolicy, appsv1.OrderedReadyPodManagement)
	strategy := &spec.UpdateStrategy
	if strategy.Type == "" {
		strategy.Type = appsv1.RollingUpdateStatefulSetStrategyType
		pointer(&strategy.RollingUpdate, appsv1.RollingUpdateStatefulSetStrategy{})
	}
	if strategy.Type == appsv1.RollingUpdateStatefulSetStrategyType && strategy.RollingUpdate != nil {
		pointer(&strategy.RollingUpdate.Partition, 0)
	}
	pointer(&spec.PersistentVolumeClaimRetentionPolicy, appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy{})
	value(&spec.PersistentVolumeClaimRetentionPolicy.WhenDeleted, appsv1.RetainPersistentVolumeClaimRetentionPolicyType)
	value(&spec.PersistentVolumeClaimRetentionPolicy.WhenScaled, appsv1.RetainPersistentVolumeClaimRetentionPolicyType)
	for i := range spec.VolumeClaimTemplates {
		template := &spec.VolumeClaimTemplates[i]
		template.APIVersion, template.Kind = "v1", "PersistentVolumeClaim"
		value(&template.Status.Phase, corev1.ClaimPending)
		claim(&template.Spec)
	}
	podSpec(&spec.Template.Spec)
}

func job(j *batchv1.Job) {
	spec := &j.Spec
	if spec.Parallelism == nil {
		pointer(&spec.Completions, 1)
	}
	pointer(&spec.Parallelism, 1)
	if spec.BackoffLimitPerIndex != nil {
		pointer(&spec.BackoffLimit, math.MaxInt32)
	}
	pointer(&spec.BackoffLimit, 6)
	pointer(&spec.CompletionMode, batchv1.NonIndexedCompletion)
	pointer(&spec.Suspend, false)
	pointer(&spec.ManualSelector, false)
	if spec.PodFailurePolicy != nil {
		pointer(&spec.PodReplacementPolicy, batchv1.Failed)
		for _, rule := range spec.PodFailurePolicy.Rules {
			for i := range rule.OnPodConditions {
				value(&rule.OnPodConditions[i].Status, corev1.ConditionTrue)
			}
		}
	}
	pointer(&spec.PodReplacementPolicy, batchv1.TerminatingOrFailed)
	if len(j.Labels) == 0 {
		// The map is shared, so that the Job also gets the labels that are generated for its pods.
		j.Labels = spec.Template.Labels
	}
	podSpec(&spec.Template.Spec)
}

func cronJob(spec *batchv1.CronJobSpec) {
	value(&spec.ConcurrencyPolicy, batchv1.AllowConcurrent)
	pointer(&spec.Suspend, false)
	pointer(&spec.SuccessfulJobsHistoryLimit, 3)
	pointer(&spec.FailedJobsHistoryLimit, 1)
	podSpec(&spec.JobTemplate.Spec.Template.Spec)
}

func autoscaler(spec *autoscalingv2.HorizontalPodAutoscalerSpec) {
	pointer(&spec.MinReplicas, 1)
	if len(spec.Metrics) == 0 {
		spec.Metrics = []autoscalingv2.MetricSpec{CPUMetric(80)}
	}
	if spec.Behavior == nil {
		return
	}
	double := autoscalingv2.HPAScalingPolicy{Type: autoscalingv2.PercentScalingPolicy, Value: 100, PeriodSeconds: 15}
	fourPods := autoscalingv2.HPAScalingPolicy{Type: autoscalingv2.PodsScalingPolicy, Value: 4, PeriodSeconds: 15}
	scalingRules(&spec.Behavior.ScaleUp, fourPods, double)
	scalingRules(&spec.Behavior.ScaleDown, double)
	pointer(&spec.Behavior.ScaleUp.StabilizationWindowSeconds, 0)
}

func scalingRules(field **autoscalingv2.HPAScalingRules, policies ...autoscalingv2.HPAScalingPolicy) {
	pointer(field, autoscalingv2.HPAScalingRules{})
	rules := *field
	pointer(&rules.SelectPolicy, autoscalingv2.MaxChangePolicySelect)
	if rules.Policies == nil {
		rules.Policies = policies
	}
}

// CPUMetric returns an autoscaling metric whose target is a percentage of the pods' CPU requests.
func CPUMetric(percent int32) autoscalingv2.MetricSpec {
	return autoscalingv2.MetricSpec{
		Type: autoscalingv2.ResourceMetricSourceType,
		Resource: &autoscalingv2.ResourceMetricSource{
			Name:   corev1.ResourceCPU,
			Target: autoscalingv2.MetricTarget{Type: autoscalingv2.UtilizationMetricType, AverageUtilization: &percent},
		},
	}
}
